package coordinator

import (
	"tiercel/cluster/encoding"
	"tiercel/messages"
)

const maxRuleVersions = 1 << 16

// ruleVersions caches the version of each tenant's encoding rules. The outcome of a SetEncoding removes the tenant
// before its sender gets a reply, and the catalog sends outcomes and answers in the order of the log. So no write that
// begins after that reply is granted under the earlier rules.
type ruleVersions map[string]uint64

// current reports whether an item needs no check, or is known to have applied the current rules.
func (v ruleVersions) current(item *messages.BeginItem) bool {
	version, known := v[item.Tenant]
	return item.RulesVersion == nil || (known && version == *item.RulesVersion)
}

// check stores the catalog's answer, and returns an error if the item has applied other rules.
func (v ruleVersions) check(item *messages.BeginItem, version uint64) error {
	if len(v) >= maxRuleVersions {
		clear(v)
	}
	v[item.Tenant] = version
	if !v.current(item) {
		return encoding.Outdated(version)
	}
	return nil
}
