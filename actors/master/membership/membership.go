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

// Config holds the settings of the membership actor.
type Config struct {
	Generation, Term  uint64        // the epoch of this master: cluster generation and Raft term
	RaftID            uint64        // of this node
	HeartbeatInterval time.Duration // between two heartbeats of a worker
	BrakeShare        float64       // the storm brake engages above this share of missing workers; see health.Brake
	LicenseKeys       signed.Keys   // public keys that verify licences
	// HandOverAfter is for how many heartbeat intervals another voter must be a clearly better candidate before this
	// master transfers leadership to it. 0 turns that off.
	HandOverAfter int
}

// Membership is the membership actor of one master.
type Membership struct {
	cfg Config

	// The copy of the catalog, which each answered lookup replaces. It is empty before the first one.
	cluster        *messages.ClusterRow
	nodes          []string              // the ids of all workers, sorted, including those that have left
	rows           []*messages.WorkerRow // rows[i] belongs to nodes[i]
	volumes        []*messages.VolumeRow // only those on the workers that listRequests name
	volumesByDisk  map[string]uint64     // the number of volumes on each disk
	lastLookup     uint64                // number of the newest lookup that was sent
	answeredLookup uint64                // number of the lookup that the copy is from

	// The copy of the log's state, which is requested at each check.
	logStatus *messages.DescribeLogReply // nil before the first reply
	conf      *raftpb.ConfState          // the voters and learners in logStatus

	// Derived from both copies by rankCandidates.
	workers    []election.Candidate  // all workers, as input for the choice of voters and of the next master
	candidates []*messages.Candidate // the voters, the best master first
	logMembers []*messages.Peer      // the addresses of the voters and learners

	// What workers and other actors have reported. The maps are keyed by node id.
	heartbeats  map[string]*messages.Heartbeat   // the newest accepted heartbeat
	heartbeatAt map[string]time.Time             // when it arrived
	disks       map[string]*workerDisks          // the newest report of a worker's disks
	lag         map[string]*messages.FollowerLag // of the workers whose replicas are behind their primaries
	slowNodes   []string                         // their disk or network link is much slower than the others
	slowDisks   []string

	// The state of the rules that decide when a change is due.
	tracker          *health.Tracker // counts missed heartbeats
	brake            health.Brake
	maintenanceTimer maintenance.Timer

	// Changes that were requested. The copy of the catalog shows a change only later, so without these times each check
	// would request it again.
	propose.Proposer
	proposedAt      map[string]time.Time // of the commands without an outcome; see awaitsOutcome
	brakeProposedAt time.Time            // likewise, of a change of the storm brake; zero if there is none
	votersChangedAt time.Time            // when the newest ChangeVoters was sent

	// removedBefore is the index of an entry that is appended after the last removal from the log was committed. Once
	// that entry is committed, too, a majority of the voters knows of the removal, and no longer needs the vote of a
	// removed node. Only then is such a node told to give up its log (roles.go).
	removedBefore uint64

	// Transfers of leadership (promote.go).
	handOver         *handOver // the newest one, or nil
	betterReads      int       // catalog reads in a row that have found a better candidate than this master
	noHandOverBefore time.Time // the end of the pause after an attempt
	triedSuccessors  []string  // the candidates of earlier attempts, so that the next attempt tries another one

	// Requests that are answered later.
	greets           map[string]*request[*messages.Greet] // by node; they wait for its registration
	claims           map[string]*claimant                 // by node; they wait for an answer from its known address
	listRequests     []request[*messages.ListWorkers]     // these three wait for the next read of the catalog
	describeRequests []request[*messages.DescribeMaster]
	installs         []installing

	// The previous values of figures whose changes are reported to other actors.
	lostBytes      int64 // lost or damaged content of tier 1, for the archive (watchLosses)
	criticalCopies int   // the copies that tier 1 wants, likewise
	clocksWrong    bool  // the coordinator has warnings about wrong clocks
}

// request is a message m that is answered later, and the actor to which the reply goes.
type request[M any] struct {
	to *actor.PID
	m  M
}

// handOver is a transfer of leadership to another node.
type handOver struct {
	to    *actor.PID              // gets the reply; nil if this master has decided the transfer, or has replied
	m     *messages.PromoteWorker // the operator's request, or nil
	node  string                  // the intended master
	since time.Time
}

// checkDue is the timer message that starts a check.
type checkDue struct{}

const (
	// checksPerInterval is the least number of checks in one heartbeat interval.
	checksPerInterval = 4
	// decisionTimeout is how long a proposal or a handover without an outcome keeps the same one from being repeated.
	decisionTimeout = 5 * time.Second
	// maxGreets limits the greetings that wait for a registration. Further nodes must greet again.
	maxGreets = 1 << 14
	// maxWaitingRequests limits both listRequests and describeRequests.
	maxWaitingRequests = 1000
	// maxHints limits the peers in the reply to a greeting, not counting voters and learners.
	maxHints = 32
)

// New returns the membership actor of a new master.
func New(cfg Config) *Membership {
	return &Membership{
		cfg:         cfg,
		conf:        &raftpb.ConfState{},
		heartbeats:  make(map[string]*messages.Heartbeat),
		heartbeatAt: make(map[string]time.Time),
		disks:       make(map[string]*workerDisks),
		// Workers count as missing together if they go missing within the time that it takes to decommission one.
		brake:      health.Brake{Share: cfg.BrakeShare, Window: health.DecommissionedAt * cfg.HeartbeatInterval},
		Proposer:   propose.New(),
		proposedAt: make(map[string]time.Time),
		greets:     make(map[string]*request[*messages.Greet]),
		claims:     make(map[string]*claimant),
	}
}

// Receive handles one message. The package comment lists the senders.
func (ms *Membership) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		ms.onStarted(ctx)
	case checkDue:
		ms.onCheckDue(ctx)
	case *messages.Heartbeat:
		ms.onHeartbeat(ctx, m)
	case *messages.WorkerReport:
		ms.onDisks(ctx, m.DataDir.GetDisk(), m, true) // true: not from a heartbeat; a data directory has its node's id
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
		ms.onLogStatus(ctx, m)
	case *messages.CommitReply:
		ms.OnOutcomes(ctx, m) // calls the functions that were passed to Propose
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
		ms.slowNodes = m.Nodes
		ms.slowDisks = m.Disks
	case *messages.ReadmitWorkers:
		ms.tracker.Readmit(m.Nodes, ctx.Now())
	}
}

func (ms *Membership) onStarted(ctx *runtime.Context) {
	ms.Start(ctx) // seeds the numbers of the Proposer
	ms.tracker = health.NewTracker(ms.cfg.HeartbeatInterval, ctx.Now())
	ms.onCheckDue(ctx)
}

// checkInterval returns the time between two checks.
func (ms *Membership) checkInterval() time.Duration {
	return min(ms.cfg.HeartbeatInterval/checksPerInterval, time.Second)
}

// onCheckDue starts a check by requesting the catalog and the state of the log. The decisions follow in onLookup. Its
// message queues behind all heartbeats that have arrived by now, so a backlog in this mailbox does not make a
// worker look dead.
func (ms *Membership) onCheckDue(ctx *runtime.Context) {
	ctx.After(ms.checkInterval(), checkDue{})
	ms.readCatalog(ctx)
	ctx.Request(ctx.Runtime().Local(messages.LogPath), &messages.DescribeLog{Header: &messages.Header{}})
}

// readCatalog requests the cluster's status from the local catalog, and makes the replies to earlier requests void. To
// keep the reply small, it asks for the volumes only of those workers about which an operator has asked.
func (ms *Membership) readCatalog(ctx *runtime.Context) {
	ms.lastLookup++
	volumes := &messages.VolumeSelection{}
	for _, list := range ms.listRequests {
		if node := list.m.Node; node != "" && !slices.Contains(volumes.OnNodes, node) {
			volumes.OnNodes = append(volumes.OnNodes, node)
		}
	}
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath),
		messages.StatusLookup(ms.lastLookup, &messages.ClusterStatus{Select: volumes}))
}

// onLookup replaces the copy of the catalog, makes the decisions that are due, and answers the waiting requests.
func (ms *Membership) onLookup(ctx *runtime.Context, m *messages.LookupReply) {
	// An earlier lookup may be older than a waiting request, or lack the volumes that the request needs.
	if m.Header.GetRequest() != ms.lastLookup || len(m.Answers) != 1 {
		return
	}
	// A catalog that is catching up may refuse the lookup. That reply has no rows, and must not be taken for a cluster
	// without workers. The next check asks again.
	status := m.Answers[0].GetStatus()
	if status == nil || status.Error != nil {
		return
	}

	ms.cluster = status.Cluster
	ms.nodes = status.WorkerNodes
	ms.rows = status.Workers
	ms.volumes = status.Volumes
	ms.volumesByDisk = status.VolumeTotals.GetByDisk()
	ms.answeredLookup = ms.lastLookup
	ms.watchLosses(ctx, status.VolumeTotals)

	now := ctx.Now()
	ms.Expire(now) // the Proposer forgets the callbacks of commands whose outcome was lost
	ms.followWorkers(ctx, now)
	ms.rankCandidates()

	// Until the catalog has the entry with which this master has started, it describes the cluster of the previous one.
	// After a takeover, for example, it still has the nodes that were left behind. Nothing is decided from such rows.
	current := ms.catalogIsCurrent()
	if current {
		ms.decide(ctx, now)
	}

	if ms.logStatus == nil {
		return // the answers below say which workers vote, so the requests wait until the log has replied
	}
	ms.answerLists(ctx)
	if current {
		ms.answerDescribes(ctx) // an older catalog would describe the previous master
	}
}

// followWorkers brings the tracker in line with the rows of the catalog. The logged state of a worker is the truth, and
// the tracker only suggests the next one.
func (ms *Membership) followWorkers(ctx *runtime.Context, now time.Time) {
	for i, node := range ms.nodes {
		row := ms.rows[i]
		ms.tracker.Follow(node, row.State, now) // first, because the tracker ignores calls for an unknown worker
		if ms.cluster.InMaintenance(node, row) {
			ms.tracker.Excuse(node, now) // the worker is not decommissioned while the maintenance lasts
		}

		// A heartbeat that arrived before this actor had the worker's row has not been counted.
		arrivedAt, heard := ms.heartbeatAt[node]
		if heard && ms.tracker.LastHeartbeat(node).IsZero() {
			ms.tracker.RecordHeartbeat(node, arrivedAt)
		}

		// A new worker whose data directory holds only metadata takes no writes until its other disks are logged. Its
		// report may have arrived before its row, so they are logged now instead of after its next report.
		if row.MetadataOnly && len(row.Disks) == 0 {
			ms.updateDisks(ctx, node, row)
		}
	}
}

// decide requests all changes that are due. None of them takes effect here: each shows in a later copy of the catalog
// or of the log's state.
func (ms *Membership) decide(ctx *runtime.Context, now time.Time) {
	ms.updateWorkerStates(ctx, now)
	ms.expireMaintenance(ctx, now)
	ms.updateBrake(ctx, now)
	ms.adjustVoters(ctx)
	ms.maybeHandOver(ctx, now)
	ms.noteLicenseTime(ctx, now)
	ms.reportWrongClocks(ctx, now)
	ms.installLicenses(ctx)
}

// onLogStatus replaces the copy of the log's state.
func (ms *Membership) onLogStatus(ctx *runtime.Context, m *messages.DescribeLogReply) {
	conf := &raftpb.ConfState{}
	if err := messages.DecodeStored(m.ConfState, conf); err != nil {
		return // cannot happen: this node has encoded it
	}
	previous := ms.conf
	ms.logStatus = m
	ms.conf = conf
	ms.noteRemovals(ctx, previous)
}

// updateWorkerStates proposes the changes of state that follow from missed or resumed heartbeats.
func (ms *Membership) updateWorkerStates(ctx *runtime.Context, now time.Time) {
	for _, change := range ms.tracker.Tick(now) {
		node := change.Node
		// The master's own node is evidently alive, even if its heartbeats are late, so it is never marked down. But it
		// may still have to return to HEALTHY from a state that an earlier master has logged.
		if node == string(ctx.Runtime().Node()) && change.To != messages.WorkerState_HEALTHY {
			continue
		}
		if ms.awaitsOutcome(node, now) {
			continue
		}

		ms.proposedAt[node] = now
		ctx.Log().Warn("a worker changes its state", "worker", node, "from", change.From.String(),
			"to", change.To.String(), "missed", change.Missed, "cause", change.Cause)
		command := &messages.Command{Kind: &messages.Command_ChangeWorkerState{
			ChangeWorkerState: &messages.ChangeWorkerState{
				Node: node, From: change.From, To: change.To, Missed: uint32(change.Missed), Cause: change.Cause,
			},
		}}
		ms.Propose(ctx, command, func(ctx *runtime.Context, outcome *messages.CommitOutcome) {
			delete(ms.proposedAt, node)
			// The worker may have had the only copies of a part of the journal.
			if propose.TookEffect(ctx, "change a worker's state", outcome) &&
				change.To == messages.WorkerState_DECOMMISSIONED {
				ctx.Send(ctx.Runtime().Local(messages.ArchivePath), &messages.DisksChanged{})
			}
		})
	}
}

// awaitsOutcome reports whether a command about a subject was proposed recently, and has no outcome yet. The timeout
// allows another attempt if the outcome is lost. The key of a worker's state is its node id, and other subjects have
// keys such as "register <node>" and "license".
func (ms *Membership) awaitsOutcome(key string, now time.Time) bool {
	proposedAt, ok := ms.proposedAt[key]
	return ok && now.Sub(proposedAt) < decisionTimeout
}

// rankCandidates recomputes workers, candidates and logMembers.
func (ms *Membership) rankCandidates() {
	ms.workers = ms.asCandidates()
	doesNotVote := func(w election.Candidate) bool { return !w.Voter }
	ms.candidates = election.Rank(slices.DeleteFunc(slices.Clone(ms.workers), doesNotVote))

	ms.logMembers = nil
	for i, row := range ms.rows {
		if ms.holdsLog(row) {
			ms.logMembers = append(ms.logMembers, roster.PeerOf(ms.nodes[i], row))
		}
	}
}

// holdsLog reports whether a worker is a voter or a learner. A voter that a joint configuration is removing does not
// count.
func (ms *Membership) holdsLog(row *messages.WorkerRow) bool {
	id := row.GetRaftId()
	return slices.Contains(ms.conf.Voters, id) || slices.Contains(ms.conf.Learners, id)
}

// asCandidates returns the workers in the form that cluster/election and cluster/voters take. A worker that has left
// the cluster is included for as long as it is a voter or a learner, because it still has to be removed from the log.
func (ms *Membership) asCandidates() []election.Candidate {
	workers := make([]election.Candidate, 0, len(ms.nodes))
	for i, node := range ms.nodes {
		row := ms.rows[i]
		if row.State == messages.WorkerState_LEFT && !ms.holdsLog(row) {
			continue
		}
		dataDir := ms.heartbeats[node].GetCapacity() // the disk that holds the log; nil before the first heartbeat
		workers = append(workers, election.Candidate{
			Node: node, RaftID: row.RaftId, State: row.State,
			Host: row.Host, Rack: row.Rack, DC: row.Dc,
			DiskType: row.DiskType, Free: dataDir.GetFreeBytes(), Total: dataDir.GetTotalBytes(),

			Voter:       slices.Contains(ms.conf.Voters, row.RaftId),
			Licensed:    true, // a voter may lead even after the licence has ended; see licensedFailover
			SlowDisk:    slices.Contains(ms.slowNodes, node),
			Maintenance: ms.cluster.InMaintenance(node, row),
			Leaving:     row.Draining || dataDir.GetFailing() != "",
		})
	}
	election.MarkDistant(workers, ms.roundTrip)
	return workers
}

// roundTrip returns the round-trip time to a peer from the newest heartbeat of a node, or 0.
func (ms *Membership) roundTrip(node, peer string) time.Duration {
	for _, measured := range ms.heartbeats[node].GetLatency() {
		if measured.Node == peer {
			return time.Duration(measured.Micros) * time.Microsecond
		}
	}
	return 0
}

// adjustVoters asks the log for the next step towards the wanted voters and learners, if there is one. The log checks
// again that the step keeps a quorum, because the copy of its state may be out of date.
func (ms *Membership) adjustVoters(ctx *runtime.Context) {
	if !ms.logStatus.GetLeading() {
		return // only a leader knows the progress of the other members
	}
	// The log's state is read once in each check, so the copy needs some time to show the previous step. Planning from
	// the old copy would request that step again.
	if ctx.Now().Sub(ms.votersChangedAt) < 2*ms.checkInterval() {
		return
	}

	progress := make(map[uint64]*messages.LogProgress) // by Raft id
	for _, p := range ms.logStatus.Progress {
		progress[p.RaftId] = p
	}
	// Failover says whether further nodes may become voters, and OneCopy whether tier 1 accepts writes with one copy.
	change := voters.Plan(voters.Input{
		Workers: ms.workers, Voters: ms.conf.Voters, Learners: ms.conf.Learners, Joint: len(ms.conf.VotersOutgoing) > 0,
		Self: ms.cfg.RaftID, Failover: ms.licensedFailover(), Progress: progress,
		OneCopy: license.AcceptsOneCopy(ms.cluster, model.TierCritical),
	})
	if change == nil {
		return
	}

	ms.votersChangedAt = ctx.Now()
	ctx.Request(ctx.Runtime().Local(messages.LogPath), &messages.ChangeVoters{
		Header: &messages.Header{}, Voters: change.Voters, Learners: change.Learners, AllowFewer: change.AllowFewer,
		Cause: change.Cause,
	})
}

// onVotersChanged logs a refused step. A later check plans it again if it is still needed.
func (ms *Membership) onVotersChanged(ctx *runtime.Context, m *messages.ChangeVotersReply) {
	if m.Error != nil {
		ctx.Log().Info("the voters could not be changed yet", "reason", m.Error.Message)
	}
}

// row returns the row of a worker, or nil if the copy of the catalog has none.
func (ms *Membership) row(node string) *messages.WorkerRow {
	if i, known := slices.BinarySearch(ms.nodes, node); known {
		return ms.rows[i]
	}
	return nil
}
