package repair

import (
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/inventory"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/cluster/placement"
	"tiercel/cluster/replication"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Config is set by the node.
type Config struct {
	Generation, Term uint64        // the epoch of this master: its cluster generation and its Raft term
	ReconcileTick    time.Duration // the interval between two periodic rounds
	SpawnMover       SpawnMover    // if nil, tier moves and rewrites make no progress
}

// Repair is the planner: the actor that decides which jobs exist and which steps they take.
//
// It works in rounds. A round starts at each tick, and earlier if a step succeeds or an operator asks something:
//
//  1. startRound requests the scores and reports of the disks from the placement actor.
//  2. onScores requests the changes of the catalog. The catalog comes last, so that the plan has the newest rows.
//  3. onLookup applies the changes, repeats the request until it has all of them, and calls plan.
//
// A new round supersedes the previous one, whose replies are then ignored.
type Repair struct {
	editor
	round uint64 // the number of the newest round, which its requests and their replies carry

	// The copy of the catalog and of the disks' reports.
	scores    *messages.ScoreDisksReply      // the newest; nil before the first
	view      *inventory.View                // all volume rows, updated from the catalog's changes
	rows      map[uint64]*messages.VolumeRow // the rows of view, by volume id
	stability *replication.StabilityRule     // tells view which volumes need no attention, so that plans skip them
	disks     []string                       // the ids of all disks, ascending
	diskRows  []*messages.WorkerRow          // for each of disks, its worker's row reduced to that disk

	// The newest plan, and what it was made from.
	status      *messages.ClusterStatusReply // settings, workers and jobs; nil before the first plan
	plannedRows []*messages.VolumeRow        // the volumes that need attention
	output      replication.Output
	idleUntil   time.Time // while the cluster is idle, no plan is made before this time

	// What the plan must know about copies and disks in addition to the catalog.
	lastStepID uint64                            // the id of the newest assignment
	copies     map[replication.Copy]*assignment  // the Settle and Check steps in progress
	failed     map[replication.Copy]*failure     // the copies whose last step failed
	verified   map[replication.Copy]verifiedCopy // the copies that were read or written within verifiedTicks
	// usageChangedAt has the disks that have gained or lost a copy which their report of free space may not show yet.
	usageChangedAt map[string]time.Time

	// Jobs (jobs.go, mover.go, unreadable.go).
	creating           map[replication.JobKey]time.Time // when the creation was proposed, until its outcome arrives
	nextRebalanceCheck time.Time
	search             moveSearch                 // for files that are due for a tier move
	unconverted        *messages.ConversionReport // the compactor's newest; nil before the first
	unread             map[uint64][]unreadFile    // the files that the compactor could not read, by volume

	// Comparisons of the disks' contents with the catalog (sweep.go, scan.go).
	sweeps    map[string]*sweep // by disk
	sweepTurn sweepTurn
	scans     map[uint64]*scan // by volume

	// Requests of operators, and what their answers need (requests.go, hosts.go).
	operatorRequests    []operatorRequest // these wait for the next plan
	awaitLog            []operatorRequest // these wait for the state of the log, and then for a plan
	startingMaintenance maintenanceStart
	log                 *messages.DescribeLogReply
	network             *messages.NetworkStatus            // from the coordinator; only its cuts are current
	lags                *messages.DescribeReplicationReply // from the coordinator: how far followers are behind
	inDebtSince         [3]time.Time                       // by tier, from index 0: since when it has lacked copies

	// Bandwidth of jobs (bandwidth.go).
	waiting    map[bandwidthKey]bool // the requests that have no reply yet
	granted    map[uint64][]grant    // the recent grants of each job, from which its rate is computed
	budget     pace.Budget
	precedence pace.Precedence // of repairs over compaction and conversion
}

// failure records that a copy could not be settled or checked.
type failure struct {
	reason  string
	times   int       // consecutive failures; each doubles the pause
	retryAt time.Time // the copy is not tried again before
	isCheck bool      // the step was a Check, so the member is verified in the catalog
}

// verifiedCopy is a copy whose content has just been verified against its seal. Only such a copy justifies the removal
// of another one, because a disk can go bad unnoticed.
type verifiedCopy struct {
	replicaGen uint64
	at         time.Time
}

// due is the timer message of each tick.
type due struct{}

const (
	// idleTicks is the number of ticks between two plans while the cluster is idle.
	idleTicks = 5
	// verifiedTicks is the number of ticks for which a verifiedCopy counts.
	verifiedTicks = 5
	// cancelledFor is how long a cancelled rebalance or adaptation keeps the same job from starting automatically. An
	// adaptation is the job that gives existing volumes the copies that their tier wants.
	cancelledFor = time.Hour
)

// New makes the actor.
func New(cfg Config) *Repair {
	view := inventory.NewView()
	return &Repair{
		editor:         newEditor(cfg),
		view:           view,
		rows:           view.Rows(),
		copies:         make(map[replication.Copy]*assignment),
		failed:         make(map[replication.Copy]*failure),
		verified:       make(map[replication.Copy]verifiedCopy),
		usageChangedAt: make(map[string]time.Time),
		creating:       make(map[replication.JobKey]time.Time),
		unread:         make(map[uint64][]unreadFile),
		sweeps:         make(map[string]*sweep),
		scans:          make(map[uint64]*scan),
		waiting:        make(map[bandwidthKey]bool),
		granted:        make(map[uint64][]grant),
	}
}

// Receive handles one message; each case is one line.
func (r *Repair) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		// Start returns a random number. The jobs outlive a restart of the planner, and must not take a new step for an
		// old one with the same id.
		r.lastStepID = r.Start(ctx)
		r.onDue(ctx)
	case due:
		r.onDue(ctx)
	case *messages.LookupReply:
		r.onLookup(ctx, m)
	case *messages.CommitReply:
		r.OnOutcomes(ctx, m)
	case *messages.ScoreDisksReply:
		r.onScores(ctx, m)
	case *messages.StepReport:
		r.onStepReport(ctx, m)
	case *messages.JobCrashed:
		r.onJobCrashed(ctx, m)
	case *messages.CopyDamaged:
		r.onDamaged(ctx, m)
	case *messages.ReportVolumesReply:
		r.onReport(ctx, m)
	case *messages.ScanVolumeReply:
		r.onScanned(ctx, m)
	case *messages.DropCopyReply:
		r.onDropped(ctx, m)
	case *messages.AskBandwidth:
		r.onAskBandwidth(ctx, m)
	case bandwidthRequest:
		r.decideBandwidth(ctx, m)
	case grantDue:
		r.onGrantDue(ctx, m)
	case *messages.DescribeReplicationReply:
		r.lags = m
	case *messages.ConversionReport:
		r.onConversionReport(ctx, m)
	case *messages.FileUnread:
		r.onFileUnread(ctx, m)
	default:
		r.receiveRequest(ctx, msg)
	}
}

// onDue starts the round of a tick. That also makes up for any message of the previous round that was lost.
func (r *Repair) onDue(ctx *runtime.Context) {
	ctx.After(r.cfg.ReconcileTick, due{})
	r.expire(ctx)
	r.readLog(ctx) // repeats an unanswered request, in case the log actor has restarted
	r.startRound(ctx)
}

// startRound begins to collect the input of a new plan.
func (r *Repair) startRound(ctx *runtime.Context) {
	r.round++
	ctx.Request(ctx.Runtime().Local(messages.PlacementPath), &messages.ScoreDisks{Request: r.round})
}

// onScores stores the scores and reports of the disks, and continues the round with the catalog.
func (r *Repair) onScores(ctx *runtime.Context, m *messages.ScoreDisksReply) {
	if m.Request != r.round {
		return
	}
	r.scores = m
	// A report that arrived shortly after a change may have been measured before it. So it must have arrived more than
	// a tick later. A rebalance that trusted an older report would move too much, and then move it back.
	maps.DeleteFunc(r.usageChangedAt, func(disk string, changedAt time.Time) bool {
		reportAge := time.Duration(m.Disks[disk].GetReportAgeMicros()) * time.Microsecond
		arrivedAfterChange := ctx.Now().Sub(changedAt) - reportAge
		return arrivedAfterChange > r.cfg.ReconcileTick
	})
	r.requestChanges(ctx)
}

// requestChanges asks the catalog for the cluster's status and for the volume rows that the view lacks.
func (r *Repair) requestChanges(ctx *runtime.Context) {
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), messages.StatusLookup(r.round, r.view.Query()))
}

// onLookup handles a reply of the catalog, and ends the round with a plan once the view is complete.
func (r *Repair) onLookup(ctx *runtime.Context, m *messages.LookupReply) {
	if len(m.Answers) != 1 {
		return
	}
	if m.Header.GetRequest() == r.search.request { // it belongs to no round; see mover.go
		r.onDueMoves(ctx, m.Answers[0])
		return
	}
	status := m.Answers[0].GetStatus()
	if m.Header.GetRequest() != r.round || status == nil || status.Error != nil {
		return
	}

	// Until the catalog has applied the start of this master, it may lack entries of an earlier master, and a plan
	// could undo them.
	hasOwnEpoch := status.Cluster.GetTerm() == r.cfg.Term && status.Cluster.GetGeneration() == r.cfg.Generation
	if !hasOwnEpoch {
		return
	}
	// The changes can take several replies. With only some of them, a sweep would take the copies of a new volume for
	// leftovers.
	if !r.updateView(status) {
		r.requestChanges(ctx)
		return
	}
	r.forgetDetached() // what was known about the copies on a disk that is gone, or was opened again

	if r.isIdle(status) && ctx.Now().Before(r.idleUntil) {
		r.sweepCopies(ctx) // the contents of a disk can change without a log entry
		return
	}
	r.plan(ctx, status)
}

// updateView applies a reply of the catalog to the view, and reports whether the view has caught up with the catalog.
func (r *Repair) updateView(status *messages.ClusterStatusReply) (complete bool) {
	r.disks, r.diskRows = messages.DisksOf(status.WorkerNodes, status.Workers)
	// A volume can come to need attention although its row is unchanged: when one of its disks changes, or when its
	// tier wants other copies. The latter needs a new rule, and a pass over all volumes.
	if r.stability.Fits(status.Cluster) { // false before the first rule
		changedDisks := r.stability.UpdateDisks(r.disks, r.diskRows)
		r.view.Recheck(changedDisks)
	} else {
		r.stability = replication.NewStabilityRule(status.Cluster)
		r.stability.UpdateDisks(r.disks, r.diskRows)
		r.view.SetRule(r.stability)
	}
	return r.view.Apply(status)
}

// isIdle reports whether nothing was logged since the last plan, and nothing waits for the next one. Failures and
// verified copies count as waiting, because they expire without a log entry. An idle cluster still gets a plan every
// idleTicks, because the reports of the disks change without one, too.
func (r *Repair) isIdle(status *messages.ClusterStatusReply) bool {
	nothingLogged := r.status.GetApplied() == status.Applied
	tracksCopies := len(r.copies) > 0 || len(r.failed) > 0 || len(r.verified) > 0
	return nothingLogged && !tracksCopies && len(r.operatorRequests) == 0 &&
		!slices.ContainsFunc(status.Jobs, (*messages.JobRow).Active)
}

// plan computes the next steps from a complete view, and acts on them.
func (r *Repair) plan(ctx *runtime.Context, status *messages.ClusterStatusReply) {
	r.idleUntil = ctx.Now().Add(idleTicks * r.cfg.ReconcileTick)
	r.status = status
	r.plannedRows = r.view.Due() // all but the stable volumes

	// Obsolete assignments go first, because each one counts against the plan's limit on concurrent copies.
	r.forgetObsolete(ctx)
	r.output = replication.Plan(r.input(ctx))
	r.noteDebt(ctx.Now())

	r.driveJobs(ctx)
	r.sweepCopies(ctx)
	r.scanVolumes(ctx)
	r.answerRequests(ctx)
}

// forgetObsolete drops the state that the new rows, or the passing of time, have made obsolete.
func (r *Repair) forgetObsolete(ctx *runtime.Context) {
	now := ctx.Now()

	maps.DeleteFunc(r.copies, func(key replication.Copy, a *assignment) bool {
		member := r.rows[key.Volume].MemberOn(key.Disk)
		memberIsGone := member == nil || member.ReplicaGen != a.replicaGen
		return memberIsGone || (a.JobID != 0 && !r.job(a.JobID).Active())
	})

	maps.DeleteFunc(r.granted, func(id uint64, _ []grant) bool { return !r.job(id).Active() })
	r.budget.Forget(func(id uint64) bool { return !r.job(id).Active() })

	maps.DeleteFunc(r.failed, func(key replication.Copy, f *failure) bool {
		member := r.rows[key.Volume].MemberOn(key.Disk)
		// A Check only concerns verified members, so for it that mark is no sign of a later success.
		settledSince := member.GetVerified() && !f.isCheck
		// A failure outlasts its pause, so that the pause doubles if the retry fails, too.
		return member == nil || settledSince || now.After(f.retryAt.Add(failureKept))
	})
	r.forgetUnread(now)
	maps.DeleteFunc(r.verified, func(_ replication.Copy, v verifiedCopy) bool {
		return now.Sub(v.at) > verifiedTicks*r.cfg.ReconcileTick
	})

	// If the outcome of a job's creation was lost, the job may be proposed again.
	oldest := now.Add(-decisionTimeout.Get(ctx))
	maps.DeleteFunc(r.creating, func(_ replication.JobKey, since time.Time) bool { return since.Before(oldest) })
}

// input returns the input of a plan: the catalog, the disks' reports, and what this actor knows about recent steps.
func (r *Repair) input(ctx *runtime.Context) replication.Input {
	now := ctx.Now()
	cluster := r.status.Cluster
	in := replication.Input{
		Rows:              r.plannedRows,
		StableByTier:      r.stability.ByTier,
		StableOn:          r.view.StableOn,
		Disks:             r.disksForPlan(now),
		Ranking:           placement.RankingOf(r.scores.GetRankings()),
		Jobs:              r.jobsForPlan(now),
		Tiers:             cluster.Tiers,
		Pins:              cluster.Pins,
		ReplicationFactor: int(cluster.ReplicationFactor),
		Settings:          cluster.Settings,
		SingleHost:        cluster.SingleHost,
		Brake:             cluster.GetBrake().GetEngaged(),
		BrakeReason:       cluster.GetBrake().GetReason(),
		Settling:          make(map[replication.Copy]bool, len(r.copies)),
		Tried:             make(map[replication.Copy]bool),
		Failed:            make(map[replication.Copy]string),
		JustVerified:      make(map[replication.Copy]bool, len(r.verified)),
	}
	in.PerDisk, in.Total = replication.Limits(in.Disks)

	for key := range r.copies {
		in.Settling[key] = true
	}
	// The plan skips a Failed copy until its pause is over. Tried lasts longer: no job waits for such a copy if it has
	// no working source.
	for key, f := range r.failed {
		in.Tried[key] = true
		if now.Before(f.retryAt) {
			in.Failed[key] = f.reason
		}
	}
	for key, v := range r.verified {
		// The member may have been removed and added again since it was read. Its new copy is then unproven.
		in.JustVerified[key] = r.rows[key.Volume].MemberOn(key.Disk).GetReplicaGen() == v.replicaGen
	}
	return in
}

// disksForPlan describes each disk by its row, its newest report and its last sweep.
func (r *Repair) disksForPlan(now time.Time) []replication.Disk {
	disks := make([]replication.Disk, len(r.disks))
	for i, id := range r.disks {
		d := replication.DiskOf(r.diskRows[i], r.workerOf(id).GetState(), r.scores.GetDisks()[id], r.cluster())
		_, d.Outdated = r.usageChangedAt[id] // a rebalance waits for its next report
		d.Unswept = !r.swept(id, now)
		if !d.Unswept {
			d.Adopting = r.sweeps[id].adopting
			d.Unlisted = r.sweeps[id].unlisted // the copies on it that no row lists, which a new one could overwrite
		}
		disks[i] = d
	}
	placement.AssignGroups(len(disks), func(i int) *placement.Disk { return &disks[i].Disk })
	return disks
}

// jobsForPlan returns the jobs that the plan must know. The plan does not restart a job that an operator has cancelled.
// For a rebalance or an adaptation that would last as long as the row exists, so expired cancellations are left out.
func (r *Repair) jobsForPlan(now time.Time) []*messages.JobRow {
	return slices.DeleteFunc(slices.Clone(r.status.Jobs), func(j *messages.JobRow) bool {
		return r.cancellationExpired(j, now)
	})
}

// cancellationExpired reports whether j is a cancelled rebalance or adaptation that may start automatically again.
func (r *Repair) cancellationExpired(j *messages.JobRow, now time.Time) bool {
	isAdaptation := j.Kind == messages.JobKind_ADAPT
	if j.State != messages.JobState_CANCELLED || (j.Kind != messages.JobKind_REBALANCE && !isAdaptation) {
		return false
	}
	// An end far in the future comes from a wrong clock, and must not block the job until then.
	if now.Sub(time.UnixMilli(j.EndedUnixMs)).Abs() > cancelledFor {
		return true
	}
	// An operator who changes the tier again wants its volumes to follow, whatever was cancelled before.
	return isAdaptation && tier.Row(r.cluster().GetTiers(), model.Tier(j.Tier)).GetChangedUnixMs() > j.EndedUnixMs
}

// cluster returns the cluster's row as of the newest plan, or nil before the first.
func (r *Repair) cluster() *messages.ClusterRow { return r.status.GetCluster() }

// workerOf returns the row of a disk's worker, or nil.
func (r *Repair) workerOf(disk string) *messages.WorkerRow {
	if i, found := slices.BinarySearch(r.status.WorkerNodes, messages.NodeOf(disk)); found {
		return r.status.Workers[i]
	}
	return nil
}

// reached reports whether a disk, or the data directory of a node, has been reported recently and is not missing.
func (r *Repair) reached(disk string) bool { return r.scores.GetDisks()[disk].GetReached() }

// isOnline reports whether a disk is reached and has not failed. Steps read other disks only as a last resort.
func (r *Repair) isOnline(disk string) bool {
	return r.reached(disk) && r.workerOf(disk).Disk(disk).GetState() == messages.DiskState_DISK_HEALTHY
}

// retired reports whether r.disks[i] was removed, or is drained and empty, so that its worker may have closed it.
// Scrubs and scans do not wait for such a disk.
func (r *Repair) retired(i int) bool {
	row := r.diskRows[i]
	return row.State == messages.WorkerState_LEFT || (row.Disks[0].Draining && len(r.view.On(r.disks[i])) == 0)
}
