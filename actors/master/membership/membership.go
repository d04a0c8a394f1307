package membership

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/election"
	"tiercel/cluster/health"
	"tiercel/cluster/license"
	"tiercel/cluster/license/signed"
	"tiercel/cluster/maintenance"
	"tiercel/cluster/model"
	"tiercel/cluster/roster"
	"tiercel/cluster/voters"
	"tiercel/messages"
)

// Config is set by the node.
type Config struct {
	Generation, Term  uint64        // epoch of this master
	RaftID            uint64        // of this node
	HeartbeatInterval time.Duration // of workers
	BrakeShare        float64       // the storm brake engages if this share of the workers is missing together
	LicenseKeys       signed.Keys   // public keys that verify licences
	// HandOverAfter is the number of intervals for which another candidate must be of a better class before it gets the
	// lead.
	HandOverAfter int
}

// Membership is the actor.
type Membership struct {
	cfg      Config
	tracker  *health.Tracker
	brake    health.Brake
	periods  maintenance.Timer
	beats    map[string]*messages.Heartbeat // newest of each node
	lastSeen map[string]time.Time

	disks          map[string]*workerDisks // by node
	volumesByDisk  map[string]uint64
	lostBytes      int64 // see watchLosses
	criticalCopies int   // likewise
	slowDisks      []string
	answered       uint64 // number of the lookup from which the rows are

	// removedBefore is the index of an entry that was appended after the last removal from the log was committed.
	removedBefore uint64

	cluster    *messages.ClusterRow
	nodes      []string              // all workers, sorted
	rows       []*messages.WorkerRow // of nodes
	volumes    []*messages.VolumeRow
	log        *messages.DescribeLogReply
	conf       *raftpb.ConfState
	workers    []election.Candidate                // all workers
	candidates []*messages.Candidate               // the voters, the best first
	logMembers []*messages.Peer                    // voters and learners
	lookup     uint64                              // number of the newest lookup
	lists      []request[*messages.ListWorkers]    // answered after the next read of the catalog
	describes  []request[*messages.DescribeMaster] // likewise
	installs   []installing
	lag        map[string]*messages.FollowerLag // of the workers whose copies are behind
	slow       []string                         // nodes whose disk or link is much slower than the others
	// clocksWrong is true while the coordinator has warnings about clocks.
	clocksWrong bool

	propose.Proposer
	deciding  map[string]time.Time                 // when a command about a node was proposed, until its outcome comes
	greets    map[string]*request[*messages.Greet] // by node, until it is registered
	claims    map[string]*claimant                 // by node
	changing  time.Time                            // when the newest change of voters was ordered
	better    int                                  // consecutive catalog reads with a better candidate
	restUntil time.Time                            // no hand-over before
	handing   *handOver                            // the newest one; nil: none
	tried     []string                             // see election.Successor
	// when a change of the storm brake was proposed, until its outcome comes
	braking time.Time
}

// request is a message that is answered later, and its sender.
type request[M any] struct {
	to *actor.PID
	m  M
}

// handOver is a leadership transfer to another node.
type handOver struct {
	to    *actor.PID // the operator who gets the answer; nil: this master decided it
	m     *messages.PromoteWorker
	node  string
	since time.Time
}

type checkDue struct{}

const (
	checksPerInterval  = 4
	decisionTimeout    = 5 * time.Second
	maxGreets          = 1 << 14 // further nodes must greet again
	maxWaitingRequests = 1000
	// maxHints bounds the peers in the reply to a greeting, not counting voters and learners.
	maxHints = 32
)

// New makes the actor.
func New(cfg Config) *Membership {
	return &Membership{
		cfg: cfg, beats: make(map[string]*messages.Heartbeat), lastSeen: make(map[string]time.Time),
		conf: &raftpb.ConfState{}, Proposer: propose.New(), deciding: make(map[string]time.Time),
		greets: make(map[string]*request[*messages.Greet]), claims: make(map[string]*claimant),
		disks: make(map[string]*workerDisks),
		brake: health.Brake{Share: cfg.BrakeShare, Window: health.DecommissionedAt * cfg.HeartbeatInterval},
	}
}

// Receive handles one message; each case is one line.
func (ms *Membership) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		ms.onStarted(ctx)
	case checkDue:
		ms.onCheckDue(ctx)
	case *messages.Heartbeat:
		ms.onHeartbeat(ctx, m)
	case *messages.WorkerReport:
		ms.onDisks(ctx, m.DataDir.GetDisk(), m, true)
	case *messages.Greet:
		ms.onGreet(ctx, m)
	case *messages.CheckAdoption:
		ms.onCheckAdoption(ctx, m)
	case *messages.IAmHere:
		ms.onIAmHere(ctx, m)
	case claimDue:
		ms.onClaimDue(ctx, m)
	case *messages.LookupReply:
		ms.onLookup(ctx, m)
	case *messages.DescribeLogReply:
		ms.onLog(ctx, m)
	case *messages.CommitReply:
		ms.OnOutcomes(ctx, m)
	case *messages.ChangeVotersReply:
		ms.onVotersChanged(ctx, m)
	case *messages.TransferLeadershipReply:
		ms.onTransferred(ctx, m)
	case *messages.ListWorkers:
		ms.onListWorkers(ctx, m)
	case *messages.DescribeMaster:
		ms.onDescribeMaster(ctx, m)
	case *messages.PromoteWorker:
		ms.onPromote(ctx, m)
	case *messages.ReleaseBrake:
		ms.onReleaseBrake(ctx, m)
	case *messages.InstallLicense:
		ms.onInstallLicense(ctx, m)
	case *messages.DescribeReplicationReply:
		ms.lag = lagByNode(m)
	case *messages.SlowDisks:
		ms.slow, ms.slowDisks = m.Nodes, m.Disks
	case *messages.ReadmitWorkers:
		ms.tracker.Readmit(m.Nodes, ctx.Now())
	}
}

func (ms *Membership) onStarted(ctx *runtime.Context) {
	ms.Start(ctx)
	ms.tracker = health.NewTracker(ms.cfg.HeartbeatInterval, ctx.Now())
	ms.onCheckDue(ctx)
}

// checkInterval returns how often the states of workers are judged: several times in each interval of heartbeats.
func (ms *Membership) checkInterval() time.Duration {
	return min(ms.cfg.HeartbeatInterval/checksPerInterval, time.Second)
}

// onCheckDue reads the catalog and the state of the log. Heartbeats that have arrived by now are ahead of the answers
// in the mailbox, so they count.
func (ms *Membership) onCheckDue(ctx *runtime.Context) {
	ctx.After(ms.checkInterval(), checkDue{})
	ms.readCatalog(ctx)
	ctx.Request(ctx.Runtime().Local(messages.LogPath), &messages.DescribeLog{Header: &messages.Header{}})
}

// readCatalog reads the status, with the volumes of the workers about which an operator has asked.
func (ms *Membership) readCatalog(ctx *runtime.Context) {
	ms.lookup++
	volumes := &messages.VolumeSelection{}
	for _, w := range ms.lists {
		if w.m.Node != "" && !slices.Contains(volumes.OnNodes, w.m.Node) {
			volumes.OnNodes = append(volumes.OnNodes, w.m.Node)
		}
	}
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath),
		messages.StatusLookup(ms.lookup, &messages.ClusterStatus{Select: volumes}))
}

func (ms *Membership) onLookup(ctx *runtime.Context, m *messages.LookupReply) {
	if m.Header.GetRequest() != ms.lookup || len(m.Answers) != 1 || m.Answers[0].GetStatus() == nil {
		return
	}
	s := m.Answers[0].GetStatus()
	if s.Error != nil {
		return // the catalog is catching up, and the next check asks again
	}
	ms.cluster, ms.nodes, ms.rows, ms.volumes = s.Cluster, s.WorkerNodes, s.Workers, s.Volumes
	ms.answered, ms.volumesByDisk = ms.lookup, s.VolumeTotals.GetByDisk()
	ms.watchLosses(ctx, s.VolumeTotals)
	now := ctx.Now()
	ms.Expire(now)
	for i, node := range ms.nodes {
		ms.tracker.Follow(node, ms.rows[i].State, now)
		if ms.cluster.InMaintenance(node, ms.rows[i]) {
			ms.tracker.Excuse(node, now)
		}
		if seenAt, ok := ms.lastSeen[node]; ok && ms.tracker.LastHeartbeat(node).IsZero() {
			ms.tracker.RecordHeartbeat(node, seenAt) // its heartbeat came before its row
		}
		if ms.rows[i].MetadataOnly && len(ms.rows[i].Disks) == 0 {
			ms.updateDisks(ctx, node, ms.rows[i]) // a new worker need not wait for its next report
		}
	}
	ms.rank()
	if ms.started() {
		ms.updateWorkerStates(ctx, now)
		ms.expireMaintenance(ctx, now)
		ms.updateBrake(ctx, now)
		ms.adjustVoters(ctx)
		ms.maybeHandOver(ctx, now)
		ms.noteLicenseTime(ctx, now)
		ms.reportWrongClocks(ctx, now)
		ms.install(ctx)
	}
	if ms.log != nil {
		ms.answerLists(ctx) // with the roles
		if ms.started() {
			ms.answerDescribes(ctx)
		}
	}
}

func (ms *Membership) onLog(ctx *runtime.Context, m *messages.DescribeLogReply) {
	conf := &raftpb.ConfState{}
	if err := messages.DecodeStored(m.ConfState, conf); err != nil {
		return // cannot happen: this node has encoded it
	}
	old := ms.conf
	ms.log, ms.conf = m, conf
	ms.noteRemovals(ctx, old)
}

// updateWorkerStates proposes the changes of workers' states that are due.
func (ms *Membership) updateWorkerStates(ctx *runtime.Context, now time.Time) {
	for _, t := range ms.tracker.Tick(now) {
		if t.Node == string(ctx.Runtime().Node()) && t.To != messages.WorkerState_HEALTHY {
			continue // this node is alive
		}
		if ms.underDecision(t.Node, now) {
			continue
		}
		ms.deciding[t.Node] = now
		node := t.Node
		ctx.Log().Warn("a worker changes its state", "worker", node, "from", t.From.String(), "to", t.To.String(),
			"missed", t.Missed, "cause", t.Cause)
		ms.Propose(ctx,
			&messages.Command{Kind: &messages.Command_ChangeWorkerState{ChangeWorkerState: &messages.ChangeWorkerState{
				Node: node, From: t.From, To: t.To, Missed: uint32(t.Missed), Cause: t.Cause,
			}}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
				delete(ms.deciding, node)
				propose.TookEffect(ctx, "change a worker's state", o)
			})
	}
}

func (ms *Membership) underDecision(node string, now time.Time) bool {
	since, ok := ms.deciding[node]
	return ok && now.Sub(since) < decisionTimeout
}

// rank orders the candidates for the next master, which are the voters.
func (ms *Membership) rank() {
	ms.workers = ms.asCandidates()
	ms.candidates = election.Rank(slices.DeleteFunc(slices.Clone(ms.workers),
		func(w election.Candidate) bool { return !w.Voter }))
	ms.logMembers = ms.logMembers[:0:0]
	for i, row := range ms.rows {
		if ms.holdsLog(row) {
			ms.logMembers = append(ms.logMembers, roster.PeerOf(ms.nodes[i], row))
		}
	}
}

// holdsLog reports whether a worker is a voter or a learner.
func (ms *Membership) holdsLog(row *messages.WorkerRow) bool {
	id := row.GetRaftId()
	return slices.Contains(ms.conf.Voters, id) || slices.Contains(ms.conf.Learners, id)
}

// asCandidates returns every worker in the form that cluster/election and cluster/voters take.
func (ms *Membership) asCandidates() []election.Candidate {
	out := make([]election.Candidate, 0, len(ms.nodes))
	for i, node := range ms.nodes {
		row, capacity := ms.rows[i], ms.beats[node].GetCapacity()
		if row.State == messages.WorkerState_LEFT && !ms.holdsLog(row) {
			continue
		}
		out = append(out, election.Candidate{
			// a voter may lead, even after the licence has ended
			Node: node, Host: row.Host, RaftID: row.RaftId, State: row.State, Licensed: true,
			Voter: slices.Contains(ms.conf.Voters, row.RaftId), DiskType: row.DiskType,
			SlowDisk: slices.Contains(ms.slow, node), Free: capacity.GetFreeBytes(), Total: capacity.GetTotalBytes(),
			Maintenance: ms.cluster.InMaintenance(node, row), Rack: row.Rack, DC: row.Dc,
			Leaving: row.Draining || capacity.GetFailing() != "",
		})
	}
	return out
}

// adjustVoters orders the next step towards the right set of voters, if there is one.
func (ms *Membership) adjustVoters(ctx *runtime.Context) {
	if ms.log == nil || !ms.log.Leading || ctx.Now().Sub(ms.changing) < ms.checkInterval()*2 {
		return
	}
	progress := make(map[uint64]*messages.LogProgress)
	for _, p := range ms.log.Progress {
		progress[p.RaftId] = p
	}
	change := voters.Plan(voters.Input{
		Workers: ms.workers, Voters: ms.conf.Voters, Learners: ms.conf.Learners, Joint: len(ms.conf.VotersOutgoing) > 0,
		Self: ms.cfg.RaftID, Failover: ms.licensedFailover(), Progress: progress,
		OneCopy: license.AcceptsOneCopy(ms.cluster, model.TierCritical),
	})
	if change == nil {
		return
	}
	ms.changing = ctx.Now()
	ctx.Request(ctx.Runtime().Local(messages.LogPath), &messages.ChangeVoters{
		Header: &messages.Header{}, Voters: change.Voters, Learners: change.Learners, AllowFewer: change.AllowFewer,
		Cause: change.Cause,
	})
}

func (ms *Membership) onVotersChanged(ctx *runtime.Context, m *messages.ChangeVotersReply) {
	if m.Error != nil {
		ctx.Log().Info("the voters could not be changed yet", "reason", m.Error.Message)
	}
}

// row returns the row of a worker; nil if the catalog has none.
func (ms *Membership) row(node string) *messages.WorkerRow {
	if i, known := slices.BinarySearch(ms.nodes, node); known {
		return ms.rows[i]
	}
	return nil
}
