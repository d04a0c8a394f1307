package tiercel

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"tiercel/httpapi/api"
)

// Audit returns a page of the audit records of all nodes, the newest first. cursor is "" or the previous NextCursor.
func (c *Client) Audit(ctx context.Context, f api.AuditFilter, cursor string, limit int) (api.AuditPage, error) {
	query := given("action", f.Action, "outcome", f.Outcome, "kind", f.Kind, "principal", f.Principal,
		"tenant", f.Tenant, "cursor", cursor, "limit", strconv.Itoa(limit))
	if !f.Since.IsZero() {
		query.Set("since", f.Since.UTC().Format(time.RFC3339Nano))
	}
	return get[api.AuditPage](ctx, c, "audit", "/audit", query)
}

// AuditRules returns the prefixes of the tenant on which data access is recorded.
func (c *Client) AuditRules(ctx context.Context) (api.AuditRules, error) {
	return get[api.AuditRules](ctx, c, "audit rules", "/audit/rules", nil)
}

// SetAuditRule records some actions on a prefix.
func (c *Client) SetAuditRule(ctx context.Context, rule api.Grant) error {
	return c.do(ctx, order{
		op: "audit " + rule.Prefix, method: http.MethodPut, path: "/audit/rules", body: rule, repeatable: true,
	})
}

// RemoveAuditRule removes the rule with exactly this prefix. It returns not_found if there is none.
func (c *Client) RemoveAuditRule(ctx context.Context, prefix string) error {
	return c.do(ctx, order{
		op: "audit " + prefix, method: http.MethodDelete, path: "/audit/rules", query: given("prefix", prefix),
	})
}
