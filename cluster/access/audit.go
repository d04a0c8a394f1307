package access

import (
	"cmp"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// operatorRules precedes the tenant in the name of the operator's row of audit rules.
const operatorRules = "audit:"

// auditRuleKey returns the key of a row of audit rules. The operator's row belongs to the cluster, so the tenant can
// neither change it nor use up its room.
func auditRuleKey(tenant string, operator bool) (owner, name string) {
	if operator {
		return "", operatorRules + tenant
	}
	return tenant, "audit"
}

// AuditRule returns the row with the operator's audit rules for a tenant, or with the tenant's own. It may be nil.
func (t *Table) AuditRule(tenant string, operator bool) *messages.AccessRow {
	owner, name := auditRuleKey(tenant, operator)
	return t.Row(messages.AccessKind_ACCESS_AUDIT_RULE, owner, name)
}

// Watched returns the actions that are audited on a path, or with tree on any path that begins with it.
func (t *Table) Watched(tenant, path string, tree bool) (actions model.Actions) {
	if len(t.Rows(messages.AccessKind_ACCESS_AUDIT_RULE)) == 0 {
		return 0
	}
	return t.WatchedBy(tenant, true, path, tree) | t.WatchedBy(tenant, false, path, tree)
}

// WatchedBy is Watched for only the operator's rules, or only the tenant's.
func (t *Table) WatchedBy(tenant string, operator bool, path string, tree bool) (actions model.Actions) {
	destination := model.Destination(path) // of a staged file
	for _, rule := range t.AuditRule(tenant, operator).GetAuditRule().GetWatched() {
		g := model.Grant{Prefix: rule.Prefix}
		// A staged file is watched under its own path and under the one that it gets when it is published. A tree is
		// also watched if a rule applies to only a part of it.
		if g.Covers(path) || g.Covers(destination) || (tree && strings.HasPrefix(g.Prefix, destination)) {
			actions |= model.Actions(rule.Actions)
		}
	}
	return actions
}

// EachWatched calls visit with the prefix of each audit rule, and the tenant whose files it is about.
func (t *Table) EachWatched(visit func(tenant, prefix string)) {
	for _, row := range t.Rows(messages.AccessKind_ACCESS_AUDIT_RULE) {
		// The operator's row belongs to no tenant, and has the tenant in its name; see auditRuleKey.
		tenant := cmp.Or(row.Tenant, strings.TrimPrefix(row.Name, operatorRules))
		for _, rule := range row.GetAuditRule().GetWatched() {
			visit(tenant, rule.Prefix)
		}
	}
}

// SetAuditRule returns the change that sets the rule of a prefix. A rule without actions removes it.
func (t *Table) SetAuditRule(tenant string, operator bool, rule model.Grant) (*messages.ChangeAccess, error) {
	const op = "change an audit rule"
	old := t.AuditRule(tenant, operator)
	before := old.GetAuditRule().GetWatched()
	rules := slices.DeleteFunc(GrantsOf(before), func(g model.Grant) bool { return g.Prefix == rule.Prefix })
	switch {
	case rule.Actions != 0 && len(rules) >= model.MaxGrants:
		return nil, model.Errorf(model.CodeQuotaExceeded, op, "at most %d prefixes can be watched", model.MaxGrants)
	case rule.Actions != 0:
		rules = append(rules, rule)
	// The remaining cases remove a rule. Here the prefix had none; in the next case it was the last one.
	case len(rules) == len(before):
		return nil, model.Errorf(model.CodeNotFound, op,
			"you have no rule for %.200q; the operator and the tenant each remove only their own rules", rule.Prefix)
	case len(rules) == 0:
		return &messages.ChangeAccess{Delete: []*messages.AccessRow{old}}, nil
	}
	row := &messages.AccessRow{
		Id: old.GetId(), Version: old.GetVersion(),
		Kind: &messages.AccessRow_AuditRule{AuditRule: &messages.AuditRuleRow{Watched: GrantRows(rules)}},
	}
	row.Tenant, row.Name = auditRuleKey(tenant, operator)
	return &messages.ChangeAccess{Put: []*messages.AccessRow{row}}, nil
}
