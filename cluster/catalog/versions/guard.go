package versions

import (
	"cmp"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/lock"
	"tiercel/messages"
)

// weakens reports whether a rule protects less than a guard. A rule without a lock inherits one.
func weakens(state messages.VersioningState, own, ofGuard *messages.LockRule) bool {
	return state == messages.VersioningState_VERSIONING_SUSPENDED || (own != nil && lock.Weaker(own, ofGuard))
}

// checkGuard refuses a change that lifts a guard without an admin, and a new guard that an older rule would override.
func (c *State) checkGuard(set *messages.SetVersioning) *messages.CommandResult {
	tenant := set.Tenant
	prefix := set.Prefix
	switch guard := c.AdminRule(tenant, prefix); {
	case set.ByAdmin && set.State == messages.VersioningState_VERSIONING_ENABLED:
		wanted := cmp.Or(set.Lock, c.LockRuleFor(tenant, prefix))
		for _, rule := range c.Rules(tenant, prefix) {
			if len(rule.Prefix) > len(prefix) && weakens(rule.State, rule.Lock, wanted) &&
				c.AdminRule(tenant, rule.Prefix) == guard {
				return refusal.New("weaker_rule", "prefix", rule.Prefix)
			}
		}
	case set.ByAdmin || !namespace.Enabled(guard):
	case set.State == messages.VersioningState_VERSIONING_OFF && guard.Prefix == prefix,
		weakens(set.State, set.Lock, c.LockRuleFor(tenant, guard.Prefix)):
		return refusal.New("admin_guard", "guard", "versioning or default retention", "path", guard.Prefix)
	}
	return nil
}
