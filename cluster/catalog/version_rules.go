package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// ruleFor returns the versioning rule that applies to a path or a prefix, or nil.
func (c *Catalog) ruleFor(tenant, path string) *messages.VersioningRow {
	rules := c.rules[tenant]
	if len(rules) == 0 || strings.HasPrefix(path, model.RecordsDir) || model.InStaging(path) {
		return nil
	}
	for end := strings.LastIndexByte(path, '/'); end >= 0; end = strings.LastIndexByte(path[:end], '/') {
		if rule := rules[path[:end+1]]; rule != nil {
			return rule
		}
	}
	return nil
}

func enabled(rule *messages.VersioningRow) bool {
	return rule.GetState() == messages.VersioningState_VERSIONING_ENABLED
}

// Rules returns the versioning rule that applies to a prefix, if there is one, and then the rules below it in byte
// order. The rows are shared and never change.
func (c *Catalog) Rules(tenant, prefix string) (rules []*messages.VersioningRow) {
	if rule := c.ruleFor(tenant, prefix); rule != nil {
		rules = append(rules, rule)
	}
	for _, below := range slices.Sorted(maps.Keys(c.rules[tenant])) {
		if below != prefix && strings.HasPrefix(below, prefix) {
			rules = append(rules, c.rules[tenant][below])
		}
	}
	return rules
}

// setVersioning creates, changes or removes the rule of a directory.
func (c *Catalog) setVersioning(e entry, set *messages.SetVersioning) *messages.CommandResult {
	tenant, prefix := set.GetTenant(), set.GetPrefix()
	switch {
	case model.CheckTenant(tenant) != nil:
		return refuse("bad_tenant")
	case !strings.HasSuffix(prefix, "/") || model.CheckPrefix(prefix) != nil ||
		strings.HasPrefix(prefix, model.RecordsDir) || model.InStaging(prefix) && set.State != 0:
		return refuse("bad_prefix")
	case set.State < 0 || set.State > messages.VersioningState_VERSIONING_SUSPENDED:
		return badField("state")
	case set.KeepSeconds > model.MaxKeepSeconds:
		return tooLarge("keep_seconds", model.MaxKeepSeconds)
	}
	switch refused := c.checkLockRule(set); {
	case refused != nil:
		return refused
	case set.State == messages.VersioningState_VERSIONING_OFF:
		return c.removeRule(e, tenant, prefix)
	case c.rules[tenant][prefix] == nil && len(c.rules[tenant]) >= MaxRulesPerTenant:
		return refuse("rules_full", "rules", strconv.Itoa(MaxRulesPerTenant))
	}
	before := c.ruleFor(tenant, prefix)
	rule := &messages.VersioningRow{
		Prefix: prefix, State: set.State,
		CompleteStamp: c.completeStamp(e, tenant, before),
		Lock:          cmp.Or(proto.CloneOf(set.Lock), c.rules[tenant][prefix].GetLock()),
	}
	if set.SetKeep {
		c.setKeep(tenant, prefix, new(set.KeepSeconds))
	}
	c.setRule(tenant, rule)
	c.noteEdit(e, tenant)
	return &messages.CommandResult{Version: e.index}
}

// completeStamp returns since when a rule has kept every version: now, unless it is enabled. The rule may be nil.
func (c *Catalog) completeStamp(e entry, tenant string, rule *messages.VersioningRow) uint64 {
	if enabled(rule) {
		return rule.CompleteStamp
	}
	return c.nextStamp(e, tenant)
}

// removeRule hands a directory over to the rule above it. Without such a rule it must have no old versions.
func (c *Catalog) removeRule(e entry, tenant, prefix string) *messages.CommandResult {
	rule := c.rules[tenant][prefix]
	if rule == nil {
		return &messages.CommandResult{Version: e.index}
	}
	old := fileKey(tenant, oldBegin+prefix)
	if above := c.ruleFor(tenant, strings.TrimSuffix(prefix, "/")); above != nil {
		c.completeFrom(tenant, above, c.completeStamp(e, tenant, rule))
	} else if key, _ := c.seek(old); strings.HasPrefix(key, old) {
		return refuse("has_versions", "prefix", prefix)
	}
	c.noteEdit(e, tenant)
	c.setKeep(tenant, prefix, nil)
	if c.lifecycle[tenant] != nil {
		c.scan(fileKey(tenant, prefix)) // its files may be evicted now
	}
	c.remove(ruleKey(tenant, prefix))
	if delete(c.rules[tenant], prefix); len(c.rules[tenant]) == 0 {
		delete(c.rules, tenant)
	}
	return &messages.CommandResult{Version: e.index}
}

// noteEdit records a change that cannot be replayed if the cluster loses it, so that operators can be notified.
func (c *Catalog) noteEdit(e entry, tenant string) {
	if t := c.tenants[tenant]; t != nil && t.row.VersionClock != nil {
		t.row.VersionClock.EditedAt = e.index
		c.touch(t)
	}
}

// completeFrom records that a rule lacks versions that were current before a stamp.
func (c *Catalog) completeFrom(tenant string, rule *messages.VersioningRow, stamp uint64) {
	if stamp > rule.CompleteStamp {
		rule = proto.CloneOf(rule)
		rule.CompleteStamp = stamp
		c.setRule(tenant, rule)
	}
}

func (c *Catalog) setRule(tenant string, rule *messages.VersioningRow) {
	c.cacheRule(tenant, rule)
	c.setRow(ruleKey(tenant, rule.Prefix), rule)
}

func (c *Catalog) cacheRule(tenant string, rule *messages.VersioningRow) {
	if c.rules[tenant] == nil {
		c.rules[tenant] = map[string]*messages.VersioningRow{}
	}
	c.rules[tenant][rule.Prefix] = rule
}
