package namespace

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/lifecycle"
	"tiercel/messages"
)

func lifecycleKey(tenant, prefix string) string {
	return table.PrefixLifecycle + tenant + "\x00" + prefix
}

// StoreRules replaces the rules of a tenant by others that differ only below a prefix, and reports whether they differ.
// The author of the entry becomes that of each rule that changes.
func (c *State) StoreRules(e core.Entry, tenant, prefix string, rules lifecycle.Rules) bool {
	old := c.Lifecycle[tenant]
	for i, rule := range rules {
		// This compares pointers. A rule that was taken over from old is unchanged, and needs no copy.
		if before := old.At(rule.Prefix); before != rule {
			rules[i] = proto.CloneOf(rule)
			// Compare with the old author in place, so that a rule that is only repeated keeps it.
			rules[i].Author = before.GetAuthor()
			if !proto.Equal(rules[i], before) {
				rules[i].Author = e.Author
			}
		}
	}
	if slices.EqualFunc(old, rules, table.SameRow) {
		return false
	}
	for _, rule := range old {
		if strings.HasPrefix(rule.Prefix, prefix) {
			c.Remove(lifecycleKey(tenant, rule.Prefix))
		}
	}
	for _, rule := range rules {
		if strings.HasPrefix(rule.Prefix, prefix) {
			c.SetRow(lifecycleKey(tenant, rule.Prefix), rule)
		}
	}
	if c.Lifecycle[tenant] = rules; len(rules) == 0 {
		delete(c.Lifecycle, tenant)
	}
	// The rules set the deadlines of files, old versions, releases, staging areas and multipart uploads. The keys of
	// uploads do not begin with their paths, so all of the tenant's are scanned.
	c.Reschedule(FileKey(tenant, prefix))
	c.Reschedule(FileKey(tenant, OldBegin+prefix))
	c.Reschedule(table.ReleaseDirs.Prefix + tenant + "\x00" + prefix)
	c.Reschedule(table.Stagings.Prefix + StagingName(tenant, prefix))
	c.Reschedule(table.PrefixMultipart + tenant + "\x00")
	return true
}

// SetKeep sets for how long the old versions of a directory are kept. With nil they are kept as in the directory above.
func (c *State) SetKeep(e core.Entry, tenant, prefix string, seconds *uint64) {
	set := &messages.SetLifecycle{Prefix: prefix}
	rule := proto.CloneOf(cmp.Or(c.Lifecycle[tenant].At(prefix), &messages.LifecycleRule{Prefix: prefix}))
	// Source has the S3 lifecycle configuration from which a client has made the rule.
	if seconds == nil && len(rule.Source) > 0 {
		return // the rule was not made by a change of versioning
	}
	if rule.KeepVersionsSeconds = seconds; rule.GetKeepVersionsSeconds() == 0 {
		// KeepNewestVersions exempts versions from the time limit, and is not valid without one.
		rule.KeepNewestVersions = 0
	}
	// A rule without any action is left out, which removes it.
	if lifecycle.Acts(rule) {
		set.Rules = append(set.Rules, rule)
	}
	rules, _ := c.Lifecycle[tenant].After(set)
	c.StoreRules(e, tenant, prefix, rules)
}

// Reschedule makes Expire schedule all rows with a key prefix again, and review their records.
func (c *State) Reschedule(prefix string) {
	if !c.Has(prefix) {
		return
	}
	if !c.Exists(table.PrefixScan + prefix) {
		c.Scans++
	}
	// The value is where the scan continues, so a scan in progress starts over.
	c.Set(table.PrefixScan+prefix, prefix)
}

// BeyondNewest returns the key of the old version of a path that follows the newest n, or "" if there is none. It also
// returns "" as soon as it meets the key stop among those n, so that a check of a recent version reads few rows.
//
// As in S3, delete markers count, except for one that is the newest row of its path.
func (c *State) BeyondNewest(tenant, path string, n uint32, stop string) (beyond string) {
	first := !c.Exists(FileKey(tenant, path))
	c.AscendRange(OldPrefix(tenant, path), FileKey(tenant, OldBegin+path+PastPath), func(key, value string) bool {
		var row messages.FileRow
		switch {
		case first && c.Decode(key, value, &row) && row.DeleteMarker:
		case n == 0:
			beyond = key
			return false
		default:
			n--
		}
		first = false
		return key != stop
	})
	return beyond
}
