package placement

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	rules "tiercel/cluster/placement"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// explainable returns why a placement cannot be explained; nil if it can.
func explainable(m *messages.ExplainPlacement, status *messages.ClusterStatusReply) error {
	const op = "explain placement"
	switch i := slices.Index(status.GetWorkerNodes(), m.From); {
	case !model.Tier(m.Tier).Valid():
		return model.Errorf(model.CodeInvalidArgument, op, "tier %d does not exist; there are 1, 2 and 3", m.Tier)
	case status == nil:
		return model.Errorf(model.CodeUnavailable, op, "the master has no reports of its workers yet; try again")
	case m.From != "" && (i < 0 || status.Workers[i].State == messages.WorkerState_LEFT):
		return model.Errorf(model.CodeNotFound, op, "there is no worker %q; /cluster/workers lists them", m.From)
	}
	return nil
}

// latencyBetween returns the latency between two workers, as the first one measured it; false if it is not known.
func (p *Scorer) latencyBetween(from, to string) (time.Duration, bool) {
	for _, l := range p.latency[from].GetWays() {
		if l.Node == to && from != to {
			return time.Duration(l.Micros) * time.Microsecond, true
		}
	}
	return 0, from == to
}

// onExplain answers how the workers score. If no volume takes the write, it also answers where a new volume would be
// created.
func (p *Scorer) onExplain(ctx *runtime.Context, e *messages.ExplainScores) {
	m, t, status := e.Request, model.Tier(e.Request.Tier), e.Round.GetStatus()
	if err := explainable(m, status); err != nil {
		ctx.Reply(&messages.ExplainPlacementReply{Header: e.Header, Tier: m.Tier, Error: messages.FromError(err)})
		return
	}
	r := &messages.ExplainPlacementReply{Header: e.Header, Tier: m.Tier, OpenVolumes: e.Usable, Chosen: e.Chosen}
	p.learn(ctx, e.Round)
	views, cluster := p.views(ctx.Now(), e.Round), status.Cluster
	weights := rules.WeightsOf(cluster.GetSettings())
	r.WeightFree, r.WeightDisk, r.WeightLoad, r.WeightLatency =
		weights.Free, weights.Disk, weights.Load, weights.Latency
	r.Copies = uint32(license.Of(cluster.GetLicense()).Copies(t,
		tier.Wanted(cluster.GetTiers(), t, int(cluster.GetReplicationFactor()))))
	open := make(map[string]int)
	for _, row := range status.Volumes {
		for _, member := range row.Members {
			open[member.Node]++
		}
		if slices.Contains(e.Usable, row.Id) {
			r.Volumes = append(r.Volumes, row)
		}
	}
	var workers []rules.Worker
	for i, node := range status.WorkerNodes {
		w := rules.WorkerOf(node, status.Workers[i], views[node], cluster)
		if w.Open = open[node]; m.From != "" {
			w.Latency, w.HasLatency = p.latencyBetween(m.From, node)
		}
		workers = append(workers, w)
	}
	req := rules.Request{Tier: t, Bytes: m.Bytes, Copies: int(r.Copies)}
	ranking := rules.RankingOf(rules.Rank(workers, cluster.GetTiers(), weights))
	var judged []rules.Evaluation
	if len(r.Chosen) > 0 {
		judged = rules.Explain(req, r.Chosen, workers, ranking)
	} else {
		r.Chosen, judged = rules.Pick(req, workers, ranking)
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
