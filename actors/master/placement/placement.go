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
	"tiercel/cluster/workers"
	"tiercel/messages"
)

// Config is set by the node.
type Config struct {
	CompareEvery time.Duration // between two comparisons of the disks' speeds
}

// Scorer is the actor.
type Scorer struct {
	cfg           Config
	round         *messages.VolumeRound              // the newest; nil before the first
	*workers.View                                    // as of that round, with the newest reports
	latency       map[string]*messages.WorkerLatency // by node
	suspects      health.Suspects
	slow          health.SlowDisks // among the content disks
	slowDataDirs  health.SlowDisks
	links         *network.SlowLinks
	slowReasons   map[string]string // of the last comparison, by disk or node
}

type compareDue struct{}

// New makes the actor.
func New(cfg Config) *Scorer {
	return &Scorer{
		cfg: cfg, View: workers.NewView(), latency: make(map[string]*messages.WorkerLatency),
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
		// This node's member actor passes on the slow links that the previous master had found.
		p.links.Adopt(m.SlowLinks, ctx.Now())
	case *messages.TestLinkReply:
		p.links.Tested(m, p.endpoints(ctx.Now()), ctx.Now())
	case *messages.CapacityReport:
		p.Space[m.Disk] = &rules.Space{Report: m, At: ctx.Now()}
		// A report ends a suspicion only if the pause of that suspicion is over.
		p.suspects.MarkAlive(m.Disk, ctx.Now())
	case *messages.WorkerLatency:
		p.latency[m.Node] = m
	case *messages.SuspectDisk:
		p.onSuspect(ctx, m)
	case *messages.ScoreDisks:
		p.learn(ctx, m.Round)
		// Before the first round, reports may be missing, and a plan would take their disks for lost. The sender
		// repeats its request.
		if p.round != nil {
			ctx.Reply(p.scores(ctx.Now(), m))
		}
	case *messages.ExplainScores:
		p.onExplain(ctx, m)
	}
}

// learn stores a round, which may be nil: the coordinator's status of the cluster, with the reports that it has just
// collected. Reports usually arrive one by one as CapacityReport, so the round only supplies those that are missing, as
// after a start of this actor.
func (p *Scorer) learn(ctx *runtime.Context, round *messages.VolumeRound) {
	if round == nil {
		return
	}
	first := p.round == nil
	p.round = round
	p.SetWorkers(round.Status.GetWorkerNodes(), round.Status.GetWorkers())
	for disk := range p.Reporters() {
		if report := round.Reached[disk].GetReport(); report != nil && p.Space[disk] == nil {
			p.Space[disk] = &rules.Space{Report: report, At: ctx.Now()}
		}
	}
	// The id of a data directory is that of its node. It has no disk row if it takes no volumes, so it is exempt.
	maps.DeleteFunc(p.Space, func(disk string, s *rules.Space) bool { // disks that the log has forgotten
		return !s.Present(ctx.Now()) && disk != messages.NodeOf(disk) && p.DiskRow(disk) == nil
	})
	// Until now the workers were unknown, so no comparison has run. Run one before the first scores are returned.
	if first {
		p.detectSlowDisks(ctx)
	}
}

// scores returns the view of every disk and data directory, and the ranking of the content disks for each tier.
func (p *Scorer) scores(now time.Time, m *messages.ScoreDisks) *messages.ScoreDisksReply {
	cluster := p.round.Status.Cluster
	r := &messages.ScoreDisksReply{Request: m.Request, Disks: p.views(now, m.Round)}
	disks := make([]rules.Disk, 0, len(r.Disks))
	for _, disk := range slices.Sorted(maps.Keys(r.Disks)) {
		row := p.DiskRow(disk)
		v := r.Disks[disk]
		if row == nil && v.Report != nil { // it was added after the round
			row = &messages.WorkerRow{DiskType: v.Report.DiskType}
		}
		if row != nil {
			disks = append(disks, rules.DiskOf(disk, row, v, cluster))
		}
	}
	r.Rankings = rules.Rank(disks, cluster.GetTiers(), rules.WeightsOf(cluster.GetSettings()))
	return r
}

// views returns what is known of each disk and data directory. round is nil for repair and compaction: a disk then
// counts as reached if its report is recent, and the fields that concern only client writes (suspicion, granted bytes,
// busy) stay unset. With a round, a disk is reached if it has answered in that round.
func (p *Scorer) views(now time.Time, round *messages.VolumeRound) map[string]*messages.DiskView {
	views := make(map[string]*messages.DiskView, len(p.Space))
	if round == nil {
		for _, disk := range slices.Sorted(maps.Keys(p.Space)) { // includes those added since the last round
			views[disk] = p.view(now, disk)
		}
		return views
	}
	suspects := make(map[string][]string) // by node: the suspicions that a disk's own failure does not explain
	for _, disk := range p.Disks {
		if reason := p.suspects.Reason(disk); reason != "" && !p.Failing(disk) {
			suspects[messages.NodeOf(disk)] = append(suspects[messages.NodeOf(disk)], reason)
		}
	}
	for disk := range p.Reporters() {
		v := p.view(now, disk)
		seen := round.Reached[disk]
		v.Reached = seen != nil
		v.GrantedBytes = seen.GetGrantedBytes()
		v.Suspect = p.suspects.Reason(disk)
		v.Busy = seen.GetBusy()
		// A suspicion extends to all disks of a node if two of them are suspected. If only one is, it extends to those
		// that have not answered the round. The fault is then probably in the node or its network.
		if others := suspects[messages.NodeOf(disk)]; len(others) > 1 || (len(others) == 1 && !v.Reached) {
			v.Suspect = cmp.Or(v.Suspect, others[0])
		}
		views[disk] = v
	}
	return views
}

// view leaves out the report of a data directory that takes no volumes, so that no plan counts its space.
func (p *Scorer) view(now time.Time, disk string) *messages.DiskView {
	node := messages.NodeOf(disk)
	v := &messages.DiskView{
		Slow: p.slow.Reason(disk), SlowLink: p.slowLink(node), LatencyMicros: p.latency[node].GetMicros(),
		SlowKeepsCoding: p.slow.KeepsCoding(disk),
	}
	s := p.Space[disk]
	if s == nil {
		return v
	}
	v.Report = s.Report
	v.ReportAgeMicros = now.Sub(s.At).Microseconds()
	v.Reached = s.Present(now) && !s.Report.Missing
	if s.Report.MetadataOnly {
		v.Report = nil
		v.Slow = p.slowDataDirs.Reason(node)
	}
	return v
}

// onSuspect keeps a disk from new volumes for a while (docs/design.md "Suspicion").
func (p *Scorer) onSuspect(ctx *runtime.Context, m *messages.SuspectDisk) {
	if pause := p.suspects.Suspect(m.Disk, m.By, m.Reason, ctx.Now()); pause > 0 {
		ctx.Log().Warn("a disk is suspected and gets no new volumes for now. "+
			"If this recurs, check that the reporting worker can reach it", "disk", m.Disk, "address", m.Address,
			"said_by", cmp.Or(m.By, string(ctx.Runtime().Node())), "reason", m.Reason, "pause", pause)
	}
}
