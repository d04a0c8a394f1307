package placement

import (
	"fmt"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/durability"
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

// onExplain answers how the disks score for a write. If an open volume would take the write, the coordinator has put
// its members in e.Chosen, and the scores explain those. Otherwise the answer shows where a new volume would be
// created.
func (p *Scorer) onExplain(ctx *runtime.Context, e *messages.ExplainScores) {
	m := e.Request
	t := model.Tier(e.Request.Tier)
	// The round is the coordinator's newest status of the cluster. It is nil until the coordinator has collected one.
	status := e.Round.GetStatus()
	if err := explainable(m, status); err != nil {
		ctx.Reply(&messages.ExplainPlacementReply{Header: e.Header, Tier: m.Tier, Error: messages.FromError(err)})
		return
	}
	r := &messages.ExplainPlacementReply{Header: e.Header, Tier: m.Tier, OpenVolumes: e.Usable, Chosen: e.Chosen}
	p.learn(ctx, e.Round)
	views := p.views(ctx.Now(), e.Round)
	cluster := status.Cluster
	weights := rules.WeightsOf(cluster.GetSettings())
	r.WeightFree = weights.Free
	r.WeightDisk = weights.Disk
	r.WeightLoad = weights.Load
	r.WeightLatency = weights.Latency
	// The tier's settings ask for a number of copies, and the licence may allow only one.
	r.Copies = uint32(license.Copies(cluster, t,
		tier.Wanted(cluster.GetTiers(), t, int(cluster.GetReplicationFactor()))))
	open := make(map[string]int)
	for _, row := range status.Volumes {
		for _, member := range row.Members {
			open[member.Disk]++
		}
		// Widest volumes take only moved records, and archive volumes only the catalog's archive, so a client's write
		// goes to neither.
		if slices.Contains(e.Usable, row.Id) && !row.Widest && !row.Archive {
			r.Volumes = append(r.Volumes, row)
		}
	}
	var disks []rules.Disk
	for i, disk := range p.Disks {
		d := rules.DiskOf(disk, p.DiskRows[i], views[disk], cluster)
		// From is the worker at which the write would enter. Its latency to the disk then replaces the usual term, the
		// median latency of the disk's worker to its peers.
		if d.Open = open[disk]; m.From != "" {
			d.Latency, d.HasLatency = p.latencyBetween(m.From, messages.NodeOf(disk))
		}
		disks = append(disks, d)
	}
	// Pick needs the group of each disk. Groups are derived from all disks of the cluster, so this follows the loop.
	rules.AssignGroups(len(disks), func(i int) *rules.Disk { return &disks[i] })
	req := rules.Request{Tier: t, Bytes: m.Bytes, Copies: int(r.Copies)}
	req.Goal = rules.GoalFor(model.Replicated, durability.DomainIn(cluster), disks)
	ranking := rules.RankingOf(rules.Rank(disks, cluster.GetTiers(), weights))
	// A write that cannot be coded now is stored as replicas, so the request above stays valid after a fallback.
	if scheme := model.Scheme(m.Erasure); scheme.Coded() {
		members, fallback := explainCoded(r.Volumes, m, cluster, disks, ranking)
		if r.Fallback = fallback; fallback == "" {
			r.Erasure = m.Erasure
			r.Chosen = members
			req.Bytes = scheme.MemberBytes(m.Bytes)
			req.Copies = scheme.Fragments()
			req.Goal = rules.GoalFor(scheme, durability.DomainIn(cluster), disks)
		}
	}
	// Only now is the scheme of the write known. r.Erasure is 0 for replicas, which includes a fallback.
	r.Volumes = slices.DeleteFunc(r.Volumes, func(v *messages.VolumeRow) bool { return v.Erasure != r.Erasure })
	var judged []rules.Evaluation
	if len(r.Chosen) > 0 {
		judged = rules.Explain(req, r.Chosen, disks, ranking)
	} else {
		r.Chosen, judged = rules.Pick(req, disks, ranking)
	}
	for _, j := range judged {
		r.Disks = append(r.Disks, &messages.JudgedDisk{
			Disk: j.ID, Free: j.Terms.Free, DiskType: j.Terms.Disk, Load: j.Terms.Load, Latency: j.Terms.Latency,
			Score:   j.Score,
			Refusal: string(j.Refusal), Detail: j.Detail, Chosen: uint32(j.Chosen), Open: uint32(j.Open),
		})
	}
	ctx.ReplyBulk(r)
}

// explainCoded returns the members of a coded volume that could take a write, or why it would go to replicas. A write
// without a size counts as a large one.
func explainCoded(
	usable []*messages.VolumeRow, m *messages.ExplainPlacement, cluster *messages.ClusterRow, disks []rules.Disk,
	ranking rules.Ranking,
) (members []string, fallback string) {
	t := model.Tier(m.Tier)
	scheme := model.Scheme(m.Erasure)
	switch least := cluster.GetSettings().GetErasureMinBytes(); {
	case m.Bytes > 0 && m.Bytes < least:
		return nil, fmt.Sprintf("records below %d bytes stay replicated", least)
	case !tier.AllowsScheme(cluster.GetTiers(), t, int(cluster.GetReplicationFactor()), scheme):
		return nil, fmt.Sprintf("tier %d does not allow %s", t, scheme)
	case !license.Replicates(cluster, t):
		return nil, fmt.Sprintf("the licence allows only one copy in tier %d", t)
	}
	if i := slices.IndexFunc(usable, func(v *messages.VolumeRow) bool { return v.Erasure == m.Erasure }); i >= 0 {
		return usable[i].Nodes(), ""
	}
	// No open volume has this scheme, so find out whether one could be created. A slow disk counts only if coded
	// writes would wait for it.
	fast := slices.DeleteFunc(slices.Clone(disks), func(w rules.Disk) bool { return w.Slow != "" && !w.KeepsCoding })
	req := rules.Request{Tier: t, Bytes: scheme.MemberBytes(m.Bytes), Copies: scheme.Fragments()}
	req.Goal = rules.GoalFor(scheme, durability.DomainIn(cluster), fast)
	// If too few disks qualify, the reason counts failure domains, because several disks may share one.
	if members, _ = rules.Pick(req, fast, ranking); len(members) < req.Copies {
		var found durability.Topology
		for i := range fast {
			if slices.Contains(members, fast[i].ID) {
				found.Add(fast[i].Location())
			}
		}
		shape := durability.ShapeIn(cluster, t, scheme)
		needs, has := found.Shortfall(shape)
		return nil, fmt.Sprintf("%s needs %d %ss, and only %d can take it now; it is converted later",
			scheme.Label(), needs, shape.Domain(), has)
	}
	return members, ""
}
