package admin

import (
	"cmp"
	"encoding/json"
	"strconv"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

func newQuota(q *messages.QuotaInfo) api.Quota {
	a := api.Quota{
		Tenant: q.GetTenant(), UsedBytes: q.GetUsedBytes(), ReservedBytes: q.GetReservedBytes(), Files: q.GetFiles(),
		OverQuota:      q.GetLimited() && q.GetUsedBytes() > q.GetLimitBytes(),
		ForecastFullAt: render.OptionalTimestamp(q.GetFullUnixMs()),
	}
	if q.GetLimited() {
		a.LimitBytes = &q.LimitBytes
	}
	if limit := q.GetFileLimit(); limit != nil {
		a.LimitFiles = &limit.Files
		a.OverQuota = a.OverQuota || q.Files > limit.Files
	}
	return a
}

// MaxQuotasLimit bounds the tenants of one page.
const MaxQuotasLimit = 1000

// ListQuotas answers GET /quotas: every tenant that has files or a limit, a page at a
// time, by name; ?tenant= only that one. Without the action monitor, a caller is shown its own tenant.
func ListQuotas(c *request.Call) (err error) {
	tenant := c.Params["tenant"]
	if tenant != "" {
		if err := model.CheckTenant(tenant); err != nil {
			return err
		}
	}
	if !access.Holds(c.Who, model.ActionMonitor) { // it must not learn whether other tenants exist
		if tenant, err = c.Who.TenantFor(tenant); err != nil {
			return c.Refuse(err, "not_found")
		}
	}
	limit, err := c.Limit(MaxQuotasLimit, MaxQuotasLimit)
	if err != nil {
		return err
	}
	after := ""
	if cursor := c.Params["cursor"]; cursor != "" {
		if after, err = parse.DecodeCursor(cursor, "", "quotas", ""); err != nil {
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
		out.NextCursor = parse.EncodeCursor("", "quotas", "", reply.Next)
	}
	return c.AnswerValue(out)
}

// ChangeQuota answers POST /quotas: 200 with the tenant's limit and usage.
// The limits on files and on bytes are separate commands, so after an error the first may be in effect.
func ChangeQuota(c *request.Call) error {
	f := c.ReadObject("tenant", "limit_bytes", "limit_files")
	c.AuditTenant, _ = f.Object["tenant"].(string)
	changes, err := decodeQuota(f.Object)
	if err := cmp.Or(f.Err, err); err != nil {
		return err
	}
	var reply *messages.ChangeQuotaReply
	for _, change := range changes {
		if reply, err = request.Operate[*messages.ChangeQuotaReply](c, change); err != nil {
			return err
		}
	}
	return c.AnswerValue(newQuota(reply.GetQuota()))
}

// decodeQuota returns one change for each limit that is given. The error lists all problems.
func decodeQuota(obj parse.Object) (changes []*messages.ChangeQuota, err error) {
	p := &parse.Problems{}
	tenant, isText := obj["tenant"].(string)
	if !isText {
		p.Add("tenant", "must be given, as a string")
	} else if err := model.CheckTenant(tenant); err != nil {
		p.Add("tenant", "%s", parse.MessageOf(err))
	}
	if v, given := obj["limit_files"]; given {
		files := &messages.SetFileLimit{Tenant: tenant, Remove: v == nil, Files: decodeLimit(p, "files", v)}
		changes = append(changes, &messages.ChangeQuota{Tenant: tenant, Files: files})
	}
	if v, given := obj["limit_bytes"]; given {
		changes = append(changes,
			&messages.ChangeQuota{Tenant: tenant, Remove: v == nil, LimitBytes: decodeLimit(p, "bytes", v)})
	}
	if len(changes) == 0 {
		p.Add("limit_bytes", "must be given: bytes, or null to take the limit away; or give limit_files")
	}
	return changes, p.Err("change a quota")
}

// decodeLimit returns the value of the field limit_<unit>, or 0 for null.
func decodeLimit(p *parse.Problems, unit string, v any) int64 {
	text, isNumber := v.(json.Number)
	limit, err := strconv.ParseInt(string(text), 10, 64)
	switch {
	case v != nil && !isNumber:
		p.Add("limit_"+unit, "must be a whole number of %s, 0 or more, or null", unit)
	case v != nil && (err != nil || limit < 0):
		p.Add("limit_"+unit, "must be a whole number of %s, 0 or more, not %s", unit, parse.Clip(string(text)))
	}
	return limit
}

// VerifyQuotas answers POST /quotas/verify.
// It compares each tenant's counters of usage with the files that the catalog has.
func VerifyQuotas(c *request.Call) error {
	if err := c.ReadOptionalObject().Err; err != nil {
		return err
	}
	reply, err := request.Operate[*messages.VerifyQuotasReply](c, &messages.VerifyQuotas{})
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
	return c.AnswerValue(out)
}
