package placement

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/health"
	"tiercel/cluster/network"
	rules "tiercel/cluster/placement"
	"tiercel/messages"
)

// Config is set by the node.
type Config struct {
	CompareEvery time.Duration // between two comparisons of the disks' speeds
}

// Scorer is the actor.
type Scorer struct {
	cfg       Config
	round     *messages.VolumeRound              // the newest; nil before the first
	disks     map[string]*rules.Space            // by node
	latency   map[string]*messages.WorkerLatency // by node
	suspects  health.Suspects
	slow      health.SlowDisks
	links     *network.SlowLinks
	slowNodes []string
}

type compareDue struct{}

// New makes the actor.
func New(cfg Config) *Scorer {
	return &Scorer{
		cfg: cfg, disks: make(map[string]*rules.Space), latency: make(map[string]*messages.WorkerLatency),
		links: network.NewSlowLinks(),
	}
}

// Receive handles one message.
func (p *Scorer) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started, compareDue:
		ctx.After(p.cfg.CompareEvery, compareDue{})
		p.detectSlowDisks(ctx)
		p.testLinks(ctx)
	case *messages.NetworkReport:
		p.links.Report(m, ctx.Now())
	case *messages.NetworkStatus:
		p.links.Adopt(m.SlowLinks, ctx.Now())
	case *messages.TestLinkReply:
		p.links.Tested(m, p.endpoints(ctx.Now()), ctx.Now())
	case *messages.CapacityReport:
		p.disks[m.Disk] = &rules.Space{Report: m, At: ctx.Now()}
		p.suspects.MarkAlive(m.Disk, ctx.Now())
	case *messages.WorkerLatency:
		p.latency[m.Node] = m
	case *messages.SuspectDisk:
		p.onSuspect(ctx, m)
	case *messages.ScoreDisks:
		if p.learn(ctx, m.Round); p.round != nil {
			ctx.Reply(p.scores(ctx.Now(), m))
		}
	case *messages.ExplainScores:
		p.onExplain(ctx, m)
	}
}

// learn stores a round, which may be nil, and takes from it the reports that are missing after a start.
func (p *Scorer) learn(ctx *runtime.Context, round *messages.VolumeRound) {
	for _, node := range round.GetStatus().GetWorkerNodes() {
		if report := round.Reached[node].GetReport(); report != nil && p.disks[node] == nil {
			p.disks[node] = &rules.Space{Report: report, At: ctx.Now()}
		}
	}
	first := p.round == nil
	if p.round = cmp.Or(round, p.round); first {
		p.detectSlowDisks(ctx)
	}
}

// scores returns the view of every worker, and the ranking for each tier.
func (p *Scorer) scores(now time.Time, m *messages.ScoreDisks) *messages.ScoreDisksReply {
	status := p.round.Status
	r := &messages.ScoreDisksReply{Request: m.Request, Disks: p.views(now, m.Round)}
	workers := make([]rules.Disk, 0, len(r.Disks))
	for _, node := range slices.Sorted(maps.Keys(r.Disks)) {
		row := &messages.WorkerRow{DiskType: r.Disks[node].Report.GetDiskType()} // if it joined after the round
		if i, ok := slices.BinarySearch(status.WorkerNodes, node); ok {
			row = status.Workers[i]
		}
		workers = append(workers, rules.DiskOf(node, row, r.Disks[node], status.Cluster))
	}
	r.Rankings = rules.Rank(workers, status.Cluster.GetTiers(), rules.WeightsOf(status.Cluster.GetSettings()))
	return r
}

// views returns what is known of each worker, by node. round may be nil.
func (p *Scorer) views(now time.Time, round *messages.VolumeRound) map[string]*messages.DiskView {
	views := make(map[string]*messages.DiskView, len(p.disks))
	nodes := round.GetStatus().GetWorkerNodes()
	if round == nil {
		nodes = slices.Sorted(maps.Keys(p.disks)) // includes workers that have joined since the last round
	}
	for _, node := range nodes {
		v := &messages.DiskView{
			Slow: p.slow.Reason(node), SlowLink: p.slowLink(node), LatencyMicros: p.latency[node].GetMicros(),
		}
		if d := p.disks[node]; d != nil {
			v.Report, v.ReportAgeMicros, v.Reached = d.Report, now.Sub(d.At).Microseconds(), d.Present(now)
		}
		if round != nil {
			seen := round.Reached[node]
			v.Reached, v.GrantedBytes, v.Suspect = seen != nil, seen.GetGrantedBytes(), p.suspects.Reason(node)
		}
		views[node] = v
	}
	return views
}

// onSuspect keeps a worker from new volumes for a while (docs/design.md "Suspicion").
func (p *Scorer) onSuspect(ctx *runtime.Context, m *messages.SuspectDisk) {
	if pause := p.suspects.Suspect(m.Disk, m.By, m.Reason, ctx.Now()); pause > 0 {
		ctx.Log().Warn("a worker is suspected and gets no new volumes for now. "+
			"If this recurs, check that the reporting worker can reach it", "worker", m.Disk, "address", m.Address,
			"said_by", cmp.Or(m.By, string(ctx.Runtime().Node())), "reason", m.Reason, "pause", pause)
	}
}
