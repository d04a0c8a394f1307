package core

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// configTables declares the rows that hold configuration, by the prefix of their keys. A row that also holds counters
// or progress lists the fields that are configuration.
var configTables = map[string]struct {
	kind   string
	fields []string
}{
	table.Access.Prefix:          {}, // each row has its own kind
	table.Buckets.Prefix:         {kind: "bucket"},
	table.VersioningRules.Prefix: {kind: "versioning"},
	table.LifecycleRules.Prefix:  {kind: "lifecycle"},
	table.Encodings.Prefix:       {kind: "encoding"},
	table.Feeds.Prefix:           {"feed", []string{"keep_seconds", "max_bytes"}},
	table.Subscriptions.Prefix:   {"subscription", []string{"prefix", "rules"}},
	table.Tenants.Prefix:         {"quota", []string{"limited", "limit_bytes", "file_limit"}},
	table.Links.Prefix:           {"link", []string{"scope", "terms", "peer", "dial"}},
	table.KeyCluster:             {"cluster", []string{"settings", "tiers", "license", "keys"}},
}

// Limits on the values before and after a change. A longer value is truncated.
const (
	maxValueBytes      = 48 << 10 // so that an effect fits into a line of the audit log
	maxEntryValueBytes = 1 << 20  // of all effects of an entry
)

// rowChange has the encoded values of a row. A value is "" if there is no row.
type rowChange struct{ before, after string }

func tableOf(key string) string { return key[:min(len(key), 2)] }

func isConfig(key string) bool {
	_, found := configTables[tableOf(key)]
	return found
}

// configures reports whether a command can change configuration, and whether CheckAuthor applies to it. It does not
// apply to commands that are needed in an emergency: to revoke, to promote a site, or to manage the cluster. Their
// effects are about as large as their requests, which the receiving node has admitted.
func configures(cmd *messages.Command) (can, checked bool) {
	if cmd.GetRestore().GetAction() == messages.Restore_INSTALL {
		return true, true
	}
	switch k := cmd.Kind.(type) {
	case *messages.Command_ChangeBucket, *messages.Command_SetVersioning, *messages.Command_SetLifecycle,
		*messages.Command_SetEncoding, *messages.Command_SetFeed:
		return true, true
	case *messages.Command_ChangeAccess, *messages.Command_ChangeKey, *messages.Command_SetSettings,
		*messages.Command_SetTier, *messages.Command_SetLicense, *messages.Command_SetQuota,
		*messages.Command_RemoveQuota, *messages.Command_SetFileLimit:
		return true, false
	case *messages.Command_ChangeWebhooks:
		m := k.ChangeWebhooks
		return m.GetAck() == nil, m.GetRemove() == nil // a removal ends an export
	case *messages.Command_ChangeLink:
		m := k.ChangeLink
		// These four are the traffic of a running link, and change no configuration.
		return m.GetOffer() == nil && m.GetEnqueue() == nil && m.GetAck() == nil && m.GetReport() == nil, false
	}
	return false, false
}

// setsAdminBlock reports whether m, which may be nil, sets or changes an admin's public access block. That is also
// needed in an emergency.
func (c *State) setsAdminBlock(m *messages.ChangeBucket) bool {
	if !m.GetRow().GetBlockByAdmin() {
		return false
	}
	old := table.Buckets.Get(c, m.Tenant+"\x00"+m.Name)
	return !old.GetBlockByAdmin() || old.PublicAccessBlock != m.Row.PublicAccessBlock
}

// ApplyAudited calls apply. If the entry has an author, it adds the changes of configuration to the audit outbox.
func (c *State) ApplyAudited(e Entry, apply func(Entry) *messages.CommandResult) *messages.CommandResult {
	can, checked := configures(e.Cmd)
	if !can || e.Author == nil {
		return apply(e)
	}
	refused := c.CheckAuthor(e)
	// refused is computed even for a command that is exempt, because it also decides below what is recorded.
	if checked && refused != nil && !c.setsAdminBlock(e.Cmd.GetChangeBucket()) {
		return refused
	}
	changes := map[string]rowChange{}
	c.storeCachedConfig()
	// Changes of earlier entries were stored just above, before tracking begins. Those of this one are stored below.
	c.configChanges = changes
	res := apply(e)
	c.storeCachedConfig()
	c.configChanges = nil

	row := e.AuditRow("", "")
	room := maxEntryValueBytes
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		before, after := difference(c.configOf(key, changes[key].before), c.configOf(key, changes[key].after))
		if before == after {
			continue
		}
		kind, tenant, name := c.identify(key, changes[key])
		// The author has no allowance left, or the outbox is full. The revocation is applied, but not recorded.
		if kind == "revocations" && refused != nil {
			continue // nothing else limits how often sessions are ended
		}
		// An audit row belongs to one tenant. RecordEffects ignores the first row if it is still empty.
		if tenant != row.Tenant {
			c.RecordEffects(row)
			row = e.AuditRow(tenant, "")
		}
		// The effect has no Kind. Its name begins with the kind of its row.
		row.Effects = append(row.Effects, &messages.AuditEffect{
			Name: kind + " " + name, Before: truncate(before, &room), After: truncate(after, &room),
		})
	}
	c.RecordEffects(row)
	return res
}

// TrackConfig must follow each change of a row.
func (c *State) TrackConfig(key, before, after string) {
	if c.configChanges == nil || !isConfig(key) {
		return
	}
	// If an entry changes a row several times, keep the value from before the first change.
	if earlier, found := c.configChanges[key]; found {
		before = earlier.before
	}
	c.configChanges[key] = rowChange{before, after}
}

// storeCachedConfig stores cached rows before their batch ends, so that each change is attributed to its own entry.
func (c *State) storeCachedConfig() {
	for _, r := range c.Dirty {
		if !r.CacheMarks().Gone && isConfig(r.Key()) {
			c.Set(r.Key(), r.Encoded(c.Tables()))
		}
	}
}

// configOf returns the configuration in an encoded row, or nil if it has none.
func (c *State) configOf(key, value string) object {
	row := table.NewRow(key)
	// The cluster row is in no table, so NewRow does not know its type.
	if key == table.KeyCluster {
		row = &messages.ClusterRow{}
	}
	c.Decode(key, value, row)
	if config := publicFields(row.ProtoReflect(), configTables[tableOf(key)].fields); len(config) > 0 {
		return config
	}
	return nil
}

// identify names a changed row. The tenant is "" for a row of the cluster.
func (c *State) identify(key string, change rowChange) (kind, tenant, name string) {
	prefix := tableOf(key)
	switch prefix {
	case table.Access.Prefix:
		row := &messages.AccessRow{}
		c.Decode(key, cmp.Or(change.after, change.before), row)
		return access.KindName(row), row.Tenant, row.Name
	case table.Links.Prefix:
		name = key[len(prefix):]
	default:
		tenant, name, _ = strings.Cut(key[len(prefix):], "\x00")
	}
	return configTables[prefix].kind, tenant, cmp.Or(name, tenant)
}

// truncate limits a value, and subtracts its length from room.
func truncate(value string, room *int) string {
	n := min(len(value), maxValueBytes, *room)
	*room -= n
	if n < len(value) {
		return strings.ToValidUTF8(value[:n], "") + "…"
	}
	return value
}
