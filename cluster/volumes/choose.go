package volumes

import (
	"fmt"
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// minCopies returns the tier's minimum number of copies, or 1 if the licence allows no more.
func (p *planner) minCopies(t model.Tier) int {
	if p.in.Single[t] {
		return 1
	}
	return tier.MinCopies(p.in.Tiers, t, p.present)
}

func (p *planner) wanted(t model.Tier) int {
	if p.in.Single[t] {
		return 1
	}
	return tier.Wanted(p.in.Tiers, t, p.in.ReplicationFactor)
}

// best returns the workers on which a new volume of a tier would be if nothing but the
// lasting part of their scores counted, the primary first. It returns no members, with the
// reason, when there are too few for the tier.
func (p *planner) best(t model.Tier) (members []string, judged []placement.Evaluation, why string) {
	members, judged = p.pick(t, "", true)
	if len(members) < p.minCopies(t) && slices.ContainsFunc(p.in.Workers, outOfOrder) {
		p.useHeadroom[t] = true
		members, judged = p.pick(t, "", true)
	}
	if least := p.minCopies(t); len(members) < least {
		return nil, judged,
			fmt.Sprintf("%d of %d workers can take new content, the %s tier needs %d on hosts of their own%s",
				len(members), p.present, t.Name(), least, placement.Refusals(judged))
	}
	return members, judged, ""
}

// outOfOrder reports whether a worker or its disk has failed, so that its open volumes must go on elsewhere.
func outOfOrder(w Worker) bool {
	return w.State != messages.WorkerState_LEFT &&
		(w.State != messages.WorkerState_HEALTHY || w.Failing != "" || w.Suspect != "")
}

// pick chooses workers by score (docs/design.md "Placement"). lead, if not empty, must be the primary. lasting leaves
// out load, latency and open volumes. Workers in without are not chosen.
func (p *planner) pick(t model.Tier, lead string, lasting bool, without ...string) ([]string, []placement.Evaluation) {
	workers := make([]placement.Worker, 0, len(p.in.Workers))
	for i := range p.in.Workers {
		w := p.in.Workers[i].Worker
		if slices.Contains(without, w.Node) {
			continue
		}
		w.Open = p.load[w.Node]
		if p.useHeadroom[t] {
			w.Watermark = ""
		}
		if lasting {
			w.Open, w.IOLoad, w.HasLatency = 0, -1, false
		}
		workers = append(workers, w)
	}
	return placement.Pick(placement.Request{
		Tier: t, Copies: p.wanted(t), First: lead, Preference: tier.Preference(p.in.Tiers, t),
	}, workers, p.in.Weights)
}
