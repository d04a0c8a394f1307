package audit

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"

	"tiercel/httpapi/api"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
)

// List answers GET /audit. Only the operator sees more than one tenant.
func List(c *request.Call) error {
	if c.Env.Config.SearchAudit == nil {
		return request.NoRoute(c)
	}
	q, err := readQuery(c)
	if err != nil {
		return err
	}
	if !q.Operator {
		if q.Tenant, err = tenantOf(c); err != nil {
			return err
		}
	}
	page, err := c.Env.Config.SearchAudit(c.Context(), q)
	if err != nil {
		return err
	}
	// A tenant sees the operator's changes to it, but not the operator's address.
	for i := range page.Records {
		if a := &page.Records[i]; a.Operator && !q.Operator {
			a.Remote = ""
		}
	}
	return c.AnswerValue(page)
}

// readQuery reads the filters and the page. Without a cursor, Before has no bound, and the newest records come first.
func readQuery(c *request.Call) (api.AuditQuery, error) {
	p := c.Params
	limit, err := c.Limit(100, api.MaxAuditRecords)
	q := api.AuditQuery{
		Before: math.MaxInt64, Limit: int(limit), Operator: backend.IsOperator(c.Who),
		AuditFilter: api.AuditFilter{
			Action: p["action"], Outcome: p["outcome"], Kind: p["kind"], Principal: p["principal"], Tenant: p["tenant"],
		},
	}
	if err != nil {
		return q, err
	}
	if q.Kind != "" && !slices.Contains(api.AuditKinds, q.Kind) {
		return q, parse.BadQuery("kind must be one of %v", api.AuditKinds)
	}
	if since := p["since"]; since != "" {
		if q.Since.UnmarshalText([]byte(since)) != nil {
			return q, parse.BadQuery("since must be a time such as %s", c.Start.UTC().Format(time.RFC3339))
		}
	}
	if cursor := p["cursor"]; cursor != "" {
		if q.Before, err = strconv.ParseInt(cursor, 10, 64); err != nil {
			return q, parse.BadQuery("cursor must be the next_cursor of the previous page")
		}
	}
	return q, nil
}

// tenantOf returns the tenant that a request names, or else the caller's.
func tenantOf(c *request.Call) (string, error) {
	tenant, err := c.Who.TenantFor(cmp.Or(c.Params["tenant"], string(c.Headers.Tenant)))
	if err != nil {
		return "", err
	}
	c.AuditTenant = tenant
	return parse.Tenant([]byte(tenant))
}
