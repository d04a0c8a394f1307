package versions

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// Rules returns the versioning rule that applies to a prefix, if there is one, and then the rules below it in byte
// order. The rows are shared and never change.
func (c *State) Rules(tenant, prefix string) (rules []*messages.VersioningRow) {
	if rule := c.RuleFor(tenant, prefix); rule != nil {
		rules = append(rules, rule)
	}
	for _, below := range slices.Sorted(maps.Keys(c.Versioning[tenant])) {
		if below != prefix && strings.HasPrefix(below, prefix) {
			rules = append(rules, c.Versioning[tenant][below])
		}
	}
	return rules
}

// SetVersioning creates, changes or removes the rule of a directory.
func (c *State) SetVersioning(e core.Entry, set *messages.SetVersioning) *messages.CommandResult {
	tenant := set.GetTenant()
	prefix := set.GetPrefix()
	switch {
	case model.CheckTenant(tenant) != nil:
		return refusal.New("bad_tenant")
	case !strings.HasSuffix(prefix, "/") || model.CheckPrefix(prefix) != nil ||
		strings.HasPrefix(prefix, model.RecordsDir) || model.StagingOf(prefix) != "":
		return refusal.New("bad_prefix")
	case set.State < 0 || set.State > messages.VersioningState_VERSIONING_SUSPENDED:
		return refusal.BadField("state")
	case set.KeepSeconds > model.MaxKeepSeconds:
		return refusal.TooLarge("keep_seconds", model.MaxKeepSeconds)
	}
	badLock := c.checkLockRule(set)
	// A guard is an enabled rule that an admin has set. Only an admin may weaken it, at its prefix or below.
	guarded := c.checkGuard(set)
	switch refused := cmp.Or(badLock, guarded); {
	case refused != nil:
		return refused
	case set.State == messages.VersioningState_VERSIONING_OFF:
		return c.removeRule(e, tenant, prefix)
	case c.Versioning[tenant][prefix] == nil && len(c.Versioning[tenant]) >= core.MaxRulesPerTenant:
		return refusal.New("rules_full", "rules", strconv.Itoa(core.MaxRulesPerTenant))
	}
	before := c.RuleFor(tenant, prefix)
	old := c.Versioning[tenant][prefix]
	// A new rule also counts against the limit on the rules that one principal may hold.
	if old == nil {
		if refused := c.CheckHolding(tenant, table.VersioningRules.Prefix, 1); refused != nil {
			return refused
		}
	}
	if old.GetState() != set.State {
		if refused := c.reserveVersions(tenant, prefix); refused != nil {
			return refused
		}
	}
	// A command without a lock keeps the old one. An admin's rule stays one if another principal repeats its state.
	rule := &messages.VersioningRow{
		Prefix: prefix, State: set.State,
		CompleteStamp: c.completeStamp(e, tenant, before),
		Lock:          cmp.Or(proto.CloneOf(set.Lock), old.GetLock()),
		ByAdmin:       set.ByAdmin || (old.GetByAdmin() && old.State == set.State),
	}
	if set.SetKeep {
		c.SetKeep(e, tenant, prefix, new(set.KeepSeconds))
	}
	c.setRule(tenant, rule)
	c.NoteEdit(e, tenant)
	return &messages.CommandResult{Version: e.Index}
}

// reserveVersions raises the reservations of the unfinished activations that a changed rule affects, or refuses the
// change if the quota has no room. Each of their files may now leave a version in the source, and one in the target. An
// activation makes a release current, and can take several log entries. It reserves its quota before it changes any
// file, by the rules of that time.
func (c *State) reserveVersions(tenant, prefix string) *messages.CommandResult {
	var raised []*messages.ActivationRow
	var more quota.Usage
	table.Activations.Scan(c, tenant+"\x00", "", func(_ string, a *messages.ActivationRow) bool {
		if m := a.Request; release.Overlap(prefix, m.Directory) || (m.From != "" && release.Overlap(prefix, m.From)) {
			rows := 2 * int64(a.Release.Files)
			a.NeededFiles = max(a.NeededFiles, 0) + rows
			more.Files += rows
			raised = append(raised, a)
		}
		return true
	})
	if refused := c.CheckQuota(tenant, more); refused != nil {
		return refused
	}
	for _, a := range raised {
		table.Activations.Put(c, tenant+"\x00"+a.Request.Directory, a)
	}
	return nil
}

// completeStamp returns since when a rule has kept every version: now, unless it is enabled. The rule may be nil.
func (c *State) completeStamp(e core.Entry, tenant string, rule *messages.VersioningRow) uint64 {
	if namespace.Enabled(rule) {
		return rule.CompleteStamp
	}
	return c.NextStamp(e, tenant)
}

// removeRule hands a directory over to the rule above it. Without such a rule it must have no old versions.
func (c *State) removeRule(e core.Entry, tenant, prefix string) *messages.CommandResult {
	rule := c.Versioning[tenant][prefix]
	if rule == nil {
		return &messages.CommandResult{Version: e.Index}
	}
	// old begins the keys of the directory's old versions. Without its final slash, prefix is a path in the parent.
	old := namespace.FileKey(tenant, namespace.OldBegin+prefix)
	if above := c.RuleFor(tenant, strings.TrimSuffix(prefix, "/")); above != nil {
		if refused := c.reserveVersions(tenant, prefix); refused != nil {
			return refused
		}
		// The rule above now covers this directory, so it is complete only since this one was.
		c.completeFrom(tenant, above, c.completeStamp(e, tenant, rule))
	} else if key, _ := c.Seek(old); strings.HasPrefix(key, old) {
		return refusal.New("has_versions", "prefix", prefix)
	}
	c.NoteEdit(e, tenant)
	c.SetKeep(e, tenant, prefix, nil)
	if c.Lifecycle[tenant] != nil {
		c.Reschedule(namespace.FileKey(tenant, prefix)) // its files may be evicted now
	}
	c.Remove(ruleKey(tenant, prefix))
	delete(c.Versioning[tenant], prefix)
	if len(c.Versioning[tenant]) == 0 {
		delete(c.Versioning, tenant)
	}
	return &messages.CommandResult{Version: e.Index}
}

// completeFrom records that a rule lacks versions that were current before a stamp.
func (c *State) completeFrom(tenant string, rule *messages.VersioningRow, stamp uint64) {
	if stamp > rule.CompleteStamp {
		rule = proto.CloneOf(rule)
		rule.CompleteStamp = stamp
		c.setRule(tenant, rule)
	}
}

func (c *State) setRule(tenant string, rule *messages.VersioningRow) {
	c.CacheRule(tenant, rule)
	c.SetRow(ruleKey(tenant, rule.Prefix), rule)
}

func (c *State) CacheRule(tenant string, rule *messages.VersioningRow) {
	if c.Versioning[tenant] == nil {
		c.Versioning[tenant] = map[string]*messages.VersioningRow{}
	}
	c.Versioning[tenant][rule.Prefix] = rule
}

func ruleKey(tenant, prefix string) string { return table.PrefixRule + tenant + "\x00" + prefix }
