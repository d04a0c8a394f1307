package namespace

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/durability"
	"tiercel/cluster/encoding"
	"tiercel/cluster/keys"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// EncodingFor returns the encoding rule of a path, or nil. The rule is shared and never changes.
func (c *State) EncodingFor(tenant, path string) *messages.EncodingRule {
	return encoding.For(c.Encodings[tenant].GetRules(), path)
}

// RulesVersion returns the version of a tenant's encoding rules.
func (c *State) RulesVersion(tenant string) uint64 { return c.Encodings[tenant].GetVersion() }

// SetEncoding sets or removes an encoding rule. The result's id is 1 if the prefix had a rule before.
func (c *State) SetEncoding(e core.Entry, set *messages.SetEncoding) *messages.CommandResult {
	next, refused := c.encodingsAfter(set, e.Cmd.GetRestore() != nil)
	if refused != nil {
		return refused
	}
	old := c.Encodings[set.Tenant].GetRules()
	result := &messages.CommandResult{Version: e.Index}
	// Below an admin's rule that encrypts, only an admin may remove or override the encryption. The HTTP handler has
	// checked this, but perhaps before the admin set that rule.
	guard := encoding.Guard(old, set.Rule.Prefix)
	if guard != nil && !set.ByAdmin && encoding.CheckWriter(old, set) != nil {
		return refusal.New("admin_guard", "guard", "encryption", "path", guard.Prefix)
	}
	if encoding.At(old, set.Rule.Prefix) != nil {
		result.Id = 1
	}
	if slices.EqualFunc(old, next.Rules, table.SameRow) {
		return result
	}
	if refused := c.holdEncoding(set, next.Rules); refused != nil {
		return refused
	}
	if len(next.Rules) == 0 {
		delete(c.Encodings, set.Tenant)
		table.Encodings.Delete(c, set.Tenant)
	} else {
		c.Encodings[set.Tenant] = next
		table.Encodings.Put(c, set.Tenant, next)
	}
	c.NoteRuleEdit(e, set.Tenant)
	// Stored records are converted to a new erasure scheme in the background (review.go).
	if p := set.Rule.Prefix; encoding.For(old, p).GetErasure() != encoding.For(next.Rules, p).GetErasure() {
		c.reviewPrefix(set.Tenant, p)
	}
	c.RecordEvent(e, messages.EventRow_ENCODING_CHANGED, &core.Event{Subject: set.Tenant})
	return result
}

// holdEncoding makes the command's principal the holder of the rule that it changes, unless that exceeds its share. The
// rules of a tenant are one row, so the key of a holder is that of the row, followed by the rule's prefix.
func (c *State) holdEncoding(set *messages.SetEncoding, next []*messages.EncodingRule) *messages.CommandResult {
	root := table.Encodings.Prefix + set.Tenant + "\x00"
	changed := encoding.At(next, set.Rule.Prefix)
	if changed == nil {
		c.SetHolder(root+set.Rule.Prefix, "")
		return nil
	}
	held := []*messages.EncodingRule{changed}
	c.Ascend(table.PrefixHolder+root, func(prefix, holder string) bool {
		if r := encoding.At(next, prefix); holder == c.Principal && r != nil && r != changed {
			held = append(held, r)
		}
		return true
	})
	refused := c.CheckShare("encoding rules", len(held), encoding.MaxRules)
	if refused == nil {
		refused = c.CheckShare("bytes of prefixes and key names in encoding rules", encoding.Bytes(held),
			encoding.MaxRuleBytes)
	}
	// A rule that only sets encryption inherits its scheme from a shorter rule, so that scheme is not counted against
	// its holder.
	if refused == nil && changed.Erasure != 0 && !set.OnlyEncryption {
		chosen := slices.DeleteFunc(held, (*messages.EncodingRule).GetInherits)
		refused = c.CheckShare("erasure schemes", len(encoding.Schemes(chosen)), encoding.MaxSchemes)
	}
	if refused == nil {
		c.SetHolder(root+changed.Prefix, c.Principal)
	}
	return refused
}

// PreviewEncoding answers an EncodingPreviewQuery.
func (c *State) PreviewEncoding(m *messages.EncodingPreviewQuery) (*messages.EncodingRules, error) {
	next, refused := c.encodingsAfter(m.Change, false)
	return next, refused.Err("set encoding rule")
}

// encodingsAfter returns a tenant's rules as they would be after a command, or the refusal of that command. A
// restored rule keeps its scheme in a cluster of any shape, where writes fall back to replicas.
func (c *State) encodingsAfter(
	set *messages.SetEncoding, restored bool,
) (*messages.EncodingRules, *messages.CommandResult) {
	if encoding.Check(set) != nil || set.Tenant == model.SystemTenant {
		return nil, refusal.BadField("rule")
	}
	if scheme := model.Scheme(set.Rule.Erasure); scheme.Coded() && !set.Remove && !set.OnlyEncryption && !restored {
		if refused := c.checkRuleScheme(set.Rule.Prefix, scheme); refused != nil {
			return nil, refused
		}
	}
	if name := set.Rule.KeyName; set.Rule.Encrypt && !set.Remove && keys.Active(c.ClusterRow.GetKeys(), name) == nil {
		return nil, refusal.New(model.ReasonNoKey, "key", cmp.Or(name, model.DefaultKeyName))
	}
	old := c.Encodings[set.Tenant]
	next := encoding.After(old.GetRules(), set)
	switch {
	case len(next.Rules) > encoding.MaxRules || encoding.Bytes(next.Rules) > encoding.MaxRuleBytes:
		return nil, refusal.New("encodings_full", "rules", strconv.Itoa(encoding.MaxRules),
			"bytes", strconv.Itoa(encoding.MaxRuleBytes))
	case len(encoding.Schemes(next.Rules)) > encoding.MaxSchemes:
		return nil, refusal.New("schemes_full", "limit", strconv.Itoa(encoding.MaxSchemes),
			"schemes", strings.Join(encoding.Schemes(old.GetRules()), ", "))
	case old == nil && len(next.Rules) > 0 && len(c.Encodings) >= encoding.MaxTenants:
		return nil, refusal.New("encoded_tenants_full", "tenants", strconv.Itoa(encoding.MaxTenants))
	}
	return next, nil
}

// checkRuleScheme refuses a scheme that the files with a prefix could not get. Hosts that are down count, because
// writes use replicas until they return.
func (c *State) checkRuleScheme(prefix string, scheme model.Scheme) *messages.CommandResult {
	rows := c.ClusterRow.GetTiers()
	factor := int(c.ClusterRow.GetReplicationFactor())
	t := tier.NewTable(rows).For(prefix)
	if t == model.TierRebuildable {
		return refusal.New("tier_not_coded")
	}
	if !tier.AllowsScheme(rows, t, factor, scheme) {
		losses := tier.Wanted(rows, t, factor) - 1
		return refusal.New(model.ReasonWeakScheme, "erasure", scheme.String(), "tier", strconv.Itoa(int(t)),
			"parity", strconv.Itoa(scheme.Parity()), "parity_needed", strconv.Itoa(losses),
			"hosts_needed", strconv.Itoa(model.MinDataFragments+losses))
	}
	var disks durability.Topology
	for node, w := range c.WorkerByNode { // a set: the order does not matter
		if w.State != messages.WorkerState_LEFT && !w.Draining {
			content := w.ContentDisks(node)
			// A worker without a content disk counts as one disk.
			if len(content) == 0 { // it is about to report some
				disks.Add(durability.LocationOf(node, w))
			}
			for _, d := range content {
				// A disk that has failed or is missing still counts, like a host that is down.
				if d.State < messages.DiskState_DISK_REPLACED && !d.Draining {
					disks.Add(durability.LocationOf(d.Id, w))
				}
			}
		}
	}
	shape := durability.ShapeIn(c.ClusterRow, t, scheme)
	if shape.Domain() == durability.Host && disks.Hosts() < scheme.Hosts() {
		return refusal.New(model.ReasonTooFewHosts, "erasure", scheme.Label(), "hosts", strconv.Itoa(disks.Hosts()),
			"hosts_needed", strconv.Itoa(scheme.Hosts()))
	}
	// Each fragment also needs its own disk, and a host may take only a limited number of them.
	if places := disks.Places(shape); places < scheme.Fragments() {
		return refusal.New("too_few_disks", "erasure", scheme.Label(), "places", strconv.Itoa(places))
	}
	if d := c.Grant().DenyCopies(t); d != nil {
		return c.Unlicensed(d)
	}
	return nil
}
