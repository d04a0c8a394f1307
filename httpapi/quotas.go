package httpapi

import (
	"encoding/json"
	"strconv"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

func newQuota(q *messages.QuotaInfo) api.Quota {
	a := api.Quota{
		Tenant: q.GetTenant(), UsedBytes: q.GetUsedBytes(), ReservedBytes: q.GetReservedBytes(), Files: q.GetFiles(),
		OverQuota: q.GetLimited() && q.GetUsedBytes() > q.GetLimitBytes(), ForecastFullAt: moment(q.GetFullUnixMs()),
	}
	if q.GetLimited() {
		a.LimitBytes = &q.LimitBytes
	}
	return a
}

// maxQuotasLimit bounds the tenants of one page.
const maxQuotasLimit = 1000

// listQuotas answers GET /quotas: every tenant that has files or a limit, a page at a
// time, by name; ?tenant= only that one. A token of a tenant is shown that tenant.
func (c *call) listQuotas() (err error) {
	tenant := c.params["tenant"]
	if tenant != "" {
		if err := model.CheckTenant(tenant); err != nil {
			return err
		}
	}
	if !c.who.Cluster() { // a tenant's token must not learn whether other tenants exist
		if tenant, err = c.who.TenantFor(tenant); err != nil {
			return c.refuse(err, "not_found")
		}
	}
	limit, err := c.limit(maxQuotasLimit, maxQuotasLimit)
	if err != nil {
		return err
	}
	after := ""
	if cursor := c.params["cursor"]; cursor != "" {
		if after, err = decodeCursor(cursor, "", "quotas", ""); err != nil {
			return err
		}
	}
	reply, err := lookUp[*messages.ListQuotasReply](c, &messages.ListQuotas{
		Tenant: tenant, After: after, Limit: limit,
	})
	if err != nil {
		return err
	}
	out := api.QuotaList{Quotas: []api.Quota{}}
	for _, info := range reply.Quotas {
		out.Quotas = append(out.Quotas, newQuota(info))
	}
	if reply.Next != "" {
		out.NextCursor = encodeCursor("", "quotas", "", reply.Next)
	}
	return c.answerValue(out)
}

// changeQuota answers POST /quotas: 200 with the tenant's limit and usage.
func (c *call) changeQuota() error {
	obj, err := c.readObject("tenant", "limit_bytes")
	if err != nil {
		return err
	}
	tenant, limit, err := decodeQuota(obj)
	if err != nil {
		return err
	}
	change := &messages.ChangeQuota{Tenant: tenant, Remove: limit == nil}
	if limit != nil {
		change.LimitBytes = *limit
	}
	reply, err := operate[*messages.ChangeQuotaReply](c, change)
	if err != nil {
		return err
	}
	return c.answerValue(newQuota(reply.GetQuota()))
}

// decodeQuota reads a tenant and its limit, nil for none. Both must be given: a limit that was left out by mistake must
// not take one away. The error lists all problems.
func decodeQuota(obj object) (tenant string, limit *int64, err error) {
	p := &problems{}
	tenant, isText := obj["tenant"].(string)
	switch {
	case !isText:
		p.add("tenant", "must be given, as a string")
	default:
		if err := model.CheckTenant(tenant); err != nil {
			p.add("tenant", "%s", messageOf(err))
		}
	}
	switch v, given := obj["limit_bytes"]; n := v.(type) {
	case nil:
		if !given {
			p.add("limit_bytes", "must be given: bytes, or null to take the limit away")
		}
	case json.Number:
		bytes, err := strconv.ParseInt(string(n), 10, 64)
		if err != nil || bytes < 0 {
			p.add("limit_bytes", "must be a whole number of bytes, 0 or more, not %s", clip(string(n)))
		}
		limit = &bytes
	default:
		p.add("limit_bytes", "must be a whole number of bytes, 0 or more, or null")
	}
	return tenant, limit, p.err("change a quota")
}

// verifyQuotas answers POST /quotas/verify.
func (c *call) verifyQuotas() error {
	if _, err := c.readOptionalObject(); err != nil {
		return err
	}
	reply, err := operate[*messages.VerifyQuotasReply](c, &messages.VerifyQuotas{})
	if err != nil {
		return err
	}
	out := api.QuotaVerification{
		OK: len(reply.Differences) == 0, Tenants: int64(reply.Tenants), Files: int64(reply.Files),
		Applied: reply.Applied, Differences: []api.QuotaDifference{},
	}
	for _, d := range reply.Differences {
		out.Differences = append(out.Differences, api.QuotaDifference{
			Tenant: d.Tenant, CountedBytes: d.CountedBytes, FoundBytes: d.FoundBytes, CountedFiles: d.CountedFiles,
			FoundFiles: d.FoundFiles,
		})
	}
	return c.answerValue(out)
}
