package catalog

import (
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

const (
	// maxTenantsPage bounds the tenants of one answer.
	maxTenantsPage = 10_000
	// maxSurveyRows bounds the rows that one SurveyUsage counts, because no entry is applied meanwhile.
	maxSurveyRows = 10_000
	// maxDifferences bounds the differences in one answer.
	maxDifferences = 1000
)

// quotaUsage returns, for each write, its tenant's limit and usage and the bytes it would add, at the applied index.
func (c *Catalog) quotaUsage(m *messages.QuotaStand) *messages.QuotaStandReply {
	r := &messages.QuotaStandReply{Header: messages.ReplyHeader(m.Header)}
	for _, w := range m.Writes {
		// row is the tenant's, and more is by how many bytes the write would raise its usage.
		row, more := c.cat.Raises(w.Tenant, w.Path, w.Tier, w.Bytes)
		// A part that is uploaded again replaces the stored one, whose charge is freed.
		if w.Part != nil {
			more -= quota.Charged(c.cat.Part(w.Tenant, w.Part)).Bytes
		}
		r.Writes = append(r.Writes, &messages.QuotaAnswer{
			Limited: row.GetLimited(), LimitBytes: row.GetLimitBytes(), UsedBytes: row.GetUsedBytes(), MoreBytes: more,
			RulesVersion: c.cat.RulesVersion(w.Tenant),
		})
	}
	// A new master asks once for all tenants with a limit, and for what their unfinished uploads have stored.
	if m.All {
		r.All = true
		r.Limited = c.cat.Limited()
		r.Staged = c.cat.StagedByLimited()
	}
	// The master releases the reservations of gateway sessions and uploads that have ended.
	for _, id := range m.Sessions {
		if !c.cat.HasSession(id) {
			r.GoneSessions = append(r.GoneSessions, id)
		}
	}
	for _, id := range m.Uploads {
		if !c.cat.HasUpload(id) {
			r.GoneUploads = append(r.GoneUploads, id)
		}
	}
	return r
}

// listTenants answers with one tenant, which may have no row yet, or with a page.
func (c *Catalog) listTenants(m *messages.ListTenants) *messages.ListTenantsReply {
	r := &messages.ListTenantsReply{Header: messages.ReplyHeader(m.Header)}
	if m.Tenant != "" {
		row, ok := c.cat.Tenant(m.Tenant)
		if !ok {
			row = &messages.TenantRow{}
		}
		r.Tenants = []*messages.NamedTenant{{Name: m.Tenant, Row: row}}
		return r
	}
	limit := int(m.Limit)
	if limit <= 0 || limit > maxTenantsPage {
		limit = maxTenantsPage
	}
	r.Tenants, r.Next = c.cat.Tenants(m.After, limit, m.LimitedOnly)
	return r
}

// surveyUsage runs one step of a survey, which recounts the usage of tenants from their rows and compares it with the
// stored counters. The result follows the last step. Gone means that the catalog has no survey in progress.
func (c *Catalog) surveyUsage(m *messages.SurveyUsage) *messages.SurveyUsageReply {
	r := &messages.SurveyUsageReply{Header: messages.ReplyHeader(m.Header), Applied: c.cat.Applied()}
	if err := c.cat.Err(); err != nil {
		r.Error = messages.FromError(model.Errorf(model.CodeUnavailable, "verify quotas",
			"the catalog of this node has stopped: %w", err))
		return r
	}
	if m.Begin {
		c.cat.BeginSurvey()
	}
	done, ok := c.cat.Survey(min(int(m.Rows), maxSurveyRows))
	r.Done = done
	r.Gone = !ok
	if done {
		r.Tenants, r.Files, r.Differences = c.cat.SurveyResult()
		r.Differences = r.Differences[:min(len(r.Differences), maxDifferences)]
	}
	return r
}
