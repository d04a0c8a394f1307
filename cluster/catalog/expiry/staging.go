package expiry

import (
	"cmp"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// StagingPlan returns when Expire ends the staging area with a name, or removes more of its files.
func (c *State) StagingPlan(name string) (p lifecycle.Plan) {
	tenant, area, _ := strings.Cut(name, "\x00")
	dir := model.Destination(area)
	idle := cmp.Or(c.Lifecycle[tenant].For(dir).AbortSeconds, c.ClusterRow.GetSettings().GetUploadExpirySeconds())
	switch row := table.Stagings.Get(c, name); {
	case row == nil:
	case row.State == messages.StagingRow_ENDED: // each step renews it, so it takes turns with other deadlines
		p.RemoveAt = max(row.ActiveMs, 1)
	case row.State == messages.StagingRow_OPEN && idle != 0 && !c.abortsPaused(tenant, dir):
		p.RemoveAt = row.ActiveMs + 1000*min(idle, model.MaxKeepSeconds)
	}
	return p
}

// expireStaging acts on the deadline of a staging area, and returns how many files it has removed.
func (c *State) expireStaging(e core.Entry, name string) int {
	if !c.Due(c.StagingPlan(name).RemoveAt) {
		c.Schedule(table.Stagings.Prefix + name)
		return 0
	}
	tenant, area, _ := strings.Cut(name, "\x00")
	return c.EndStaging(e, tenant, area)
}
