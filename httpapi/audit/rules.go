package audit

import (
	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// NeedRules is what the routes of the rules need. They concern one tenant.
var NeedRules = request.Need{Actions: model.ActionAdmin, Tenant: true, Audited: true}

// ListRules answers GET /audit/rules.
// The flag of Table.AuditRule selects the operator's rules for the tenant, or the tenant's own.
func ListRules(c *request.Call) error {
	tenant, table, err := readTable(c)
	if err != nil {
		return err
	}
	return c.AnswerValue(api.AuditRules{
		Tenant: tenant, ByOperator: rulesOf(table.AuditRule(tenant, true)),
		ByTenant: rulesOf(table.AuditRule(tenant, false)),
	})
}

// SetRule answers PUT /audit/rules.
func SetRule(c *request.Call) error {
	text, err := c.ReadJSON()
	if err != nil {
		return err
	}
	f := parse.FieldsOf(c.Decoded(parse.DecodeTree(text)))
	for _, key := range f.Object.Keys() {
		if key != "prefix" && key != "actions" {
			return parse.ErrUnknownField(key, "prefix", "actions")
		}
	}
	prefix := f.Text("prefix")
	actions, err := model.ParseActions(f.Texts("actions")...)
	f.Check(err)
	f.Require(actions != 0 && actions&^model.FileActions == 0, `"actions" must list some of %s`, model.FileActions)
	rule := model.Grant{Prefix: prefix, Actions: actions}
	f.Check(access.CheckGrants([]model.Grant{rule}))
	if f.Err != nil {
		return f.Err
	}
	return c.AnswerEmpty(change(c, rule))
}

// RemoveRule answers DELETE /audit/rules. Setting a rule without actions removes it.
func RemoveRule(c *request.Call) error {
	return c.AnswerEmpty(change(c, model.Grant{Prefix: c.Params["prefix"]}))
}

func change(c *request.Call, rule model.Grant) error {
	tenant, table, err := readTable(c)
	if err != nil {
		return err
	}
	edit, err := table.SetAuditRule(tenant, backend.IsOperator(c.Who), rule)
	if err != nil {
		return err
	}
	return c.Env.Config.Access.Change(c.Context(), edit)
}

func readTable(c *request.Call) (tenant string, table *access.Table, err error) {
	if c.Env.Config.Access == nil {
		return "", nil, request.NoRoute(c)
	}
	if tenant, err = tenantOf(c); err == nil {
		table, err = c.Env.Config.Access.Refresh(c.Context())
	}
	return tenant, table, err
}

func rulesOf(row *messages.AccessRow) []api.Grant {
	rules := []api.Grant{}
	for _, g := range access.GrantsOf(row.GetAuditRule().GetWatched()) {
		rules = append(rules, api.Grant{Prefix: g.Prefix, Actions: g.Actions.Names()})
	}
	return rules
}
