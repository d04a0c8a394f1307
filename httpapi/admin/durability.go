package admin

import (
	"context"
	"slices"
	"strconv"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/cluster/whatif"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// AddSurvival adds to a status what each tier survives, and warns of volumes that cannot be spread further. copies is
// nil if the master has not sent its replication figures.
func AddSurvival(a *api.ClusterStatus, r *messages.ClusterStatusReply, copies *messages.DescribeReplicationReply) {
	// A write of tier 2 is acknowledged before its followers have it. Without figures, assume that they are behind.
	mayLag := copies == nil
	for _, t := range copies.GetTiers() {
		if model.Tier(t.Tier) == model.TierImportant {
			mayLag = len(whatif.Lagging(t.Followers)) > 0
		}
		if t.NarrowReason != "" {
			render.AddWarnings(a, warning.NarrowSpread.Newf("%s", t.NarrowReason))
		}
	}
	// The gateway adds Survives only while there is a master. It has one entry for each tier, from tier 1.
	if len(r.Survives) == 0 {
		return
	}
	warnOfCrowdedVoters(a, r)
	a.SurvivesByTier = make(map[string]api.Survival)
	for i, m := range r.Survives {
		s := durability.FromMessage(m)
		if model.Tier(i+1) == model.TierImportant && mayLag {
			s = s.Min(durability.Survival{}) // the newest files may be only on their primaries
		}
		a.SurvivesByTier[strconv.Itoa(i+1)] = api.Survival{
			Disks: s[durability.Disk], Hosts: s[durability.Host], Racks: s[durability.Rack],
			Datacenters: s[durability.Datacenter],
		}
	}
	a.Survives = new(a.SurvivesByTier["1"])
}

// warnOfCrowdedVoters warns if three voters, placed as well as possible, would survive the loss of more racks or data
// centers than five can. Moving a vote does not help then; only another host does.
func warnOfCrowdedVoters(a *api.ClusterStatus, r *messages.ClusterStatusReply) {
	if r.LogSurvives.GetHosts() < 2 { // fewer than five voters, or one is down
		return
	}
	// Compare the best placements on the hosts that are neither draining nor given up, even if they are down now.
	hosts := durability.Staying(r.WorkerNodes, r.Workers)
	three := hosts.Best(durability.Quorum(3)).Survives
	five := hosts.Best(durability.Quorum(5)).Survives
	for _, l := range []durability.Level{durability.Rack, durability.Datacenter} {
		// LogSurvives is what the present voters survive. There is no warning if they already do as well as three.
		if three[l] > max(five[l], durability.FromMessage(r.LogSurvives)[l]) {
			render.AddWarnings(a, warning.NarrowSpread.Newf("the log does not survive the loss of the largest %s, "+
				"which has most of the five voters; add a host to another %[1]s", l))
			return
		}
	}
}

// WhatIf answers GET /cluster/what-if?lose=. It reads the query itself, because the parameter may be repeated.
func WhatIf(c *request.Call) error {
	params, err := parse.Query(c.Query)
	if err != nil {
		return err
	}
	var lose []string
	for _, p := range params {
		if p.Key != "lose" {
			return parse.BadQuery("unknown query parameter %q; use lose=KIND:NAME", parse.Clip(p.Key))
		}
		lose = append(lose, p.Value)
	}
	reply, err := askMaster(c, func(ctx context.Context) (*messages.WhatIfReply, error) {
		return c.Env.Gateway.WhatIf(ctx, lose)
	})
	if err != nil {
		return err
	}
	withPaths := request.NeedManage.Check(c.Who) == nil // only an admin may read all tenants
	out := api.WhatIf{
		LossEffect: effectOf(reply.Total, withPaths), ByTier: make(map[string]api.LossEffect),
		Reasons: append([]string{}, reply.Reasons...), Partial: reply.Partial,
	}
	for i, effect := range reply.Tiers {
		out.ByTier[strconv.Itoa(i+1)] = effectOf(effect, withPaths)
	}
	return c.AnswerValue(out)
}

func effectOf(e *messages.LossEffect, withPaths bool) api.LossEffect {
	a := api.LossEffect{
		Writable: e.GetWritable(), UnreadableBytes: int64(e.GetUnreadableBytes()),
		UnreadableFiles: int64(e.GetUnreadableFiles()), SamplePaths: []string{},
		RepairBytes: int64(e.GetRepairBytes()), RepairFits: e.GetRepairFits(), RepairSeconds: e.GetRepairSeconds(),
	}
	if !withPaths {
		return a
	}
	for _, f := range e.GetSamples() {
		_, _, path := releases.Locate(f.Path)
		if f.Tenant != model.DefaultTenant {
			path = f.Tenant + ":" + path
		}
		if !slices.Contains(a.SamplePaths, path) { // versions and releases of a file have the same path
			a.SamplePaths = append(a.SamplePaths, path)
		}
	}
	return a
}
