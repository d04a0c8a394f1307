package coordinator

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// explainable returns why a placement cannot be explained; nil if it can.
func (c *Coordinator) explainable(t model.Tier, from string, known bool) error {
	const op = "explain placement"
	switch {
	case !t.Valid():
		return model.Errorf(model.CodeInvalidArgument, op, "tier %d does not exist; there are 1, 2 and 3", t)
	case !known:
		return model.Errorf(model.CodeUnavailable, op, "the master has no reports of its workers yet; try again")
	case from != "" && !c.Has(from):
		return model.Errorf(model.CodeNotFound, op, "there is no worker %q; /cluster/workers lists them", from)
	}
	return nil
}

// latency returns the latency between two workers, as the first one measured it; false if it is not known.
func (c *Coordinator) latency(from, to string) (time.Duration, bool) {
	if from == to {
		return 0, true
	}
	for _, l := range c.latencies[from] {
		if l.Node == to {
			return time.Duration(l.Micros) * time.Microsecond, true
		}
	}
	return 0, false
}

// onExplainPlacement answers where the next write of a tier would go, chosen by the function that grants volumes, and
// how the workers score. If no volume takes the write, it answers where a new volume would be created.
func (c *Coordinator) onExplainPlacement(ctx *runtime.Context, m *messages.ExplainPlacement) {
	r := &messages.ExplainPlacementReply{Header: messages.ReplyHeader(m.Header), Tier: m.Tier}
	t := model.Tier(m.Tier)
	rows, seen, known := c.volumes.Newest()
	if err := c.explainable(t, m.From, known); err != nil {
		r.Error = messages.FromError(err)
		ctx.Reply(r)
		return
	}
	weights := placement.WeightsOf(c.Cluster.GetSettings())
	r.WeightFree, r.WeightDisk, r.WeightLoad, r.WeightLatency =
		weights.Free, weights.Disk, weights.Load, weights.Latency
	r.Copies = uint32(license.Of(c.Cluster.GetLicense()).Copies(t,
		tier.Wanted(c.Cluster.GetTiers(), t, int(c.Cluster.GetReplicationFactor()))))
	open := make(map[string]int)
	for _, row := range rows {
		for _, member := range row.Members {
			open[member.Node]++
		}
		if _, granted := c.grants[row.Id]; granted && row.Tier == m.Tier {
			r.Volumes, r.OpenVolumes = append(r.Volumes, row), append(r.OpenVolumes, row.Id)
		}
	}
	slices.Sort(r.OpenVolumes)
	var workers []placement.Worker
	for _, w := range seen {
		w.Open = open[w.Node]
		if m.From != "" {
			w.Latency, w.HasLatency = c.latency(m.From, w.Node)
		}
		workers = append(workers, w.Worker)
	}
	req := placement.Request{
		Tier: t, Bytes: m.Bytes, Copies: int(r.Copies), Preference: tier.Preference(c.Cluster.GetTiers(), t),
	}
	var judged []placement.Evaluation
	fit, _ := c.withRoom(c.usable[t], &messages.BeginItem{Tier: m.Tier, Bytes: m.Bytes})
	if i, ok := placement.Choose(fit, nil); ok {
		r.Chosen = c.grants[fit[i].Volume].replicas
		judged = placement.Explain(req, r.Chosen, workers, weights)
	} else {
		r.Chosen, judged = placement.Pick(req, workers, weights)
	}
	for _, j := range judged {
		r.Workers = append(r.Workers, &messages.JudgedWorker{
			Node: j.Node, Free: j.Terms.Free, Disk: j.Terms.Disk, Load: j.Terms.Load, Latency: j.Terms.Latency,
			Score:   j.Score,
			Refusal: string(j.Refusal), Detail: j.Detail, Chosen: uint32(j.Chosen), Open: uint32(j.Open),
		})
	}
	ctx.ReplyBulk(r)
}
