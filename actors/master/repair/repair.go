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
	Generation, Term uint64        // epoch of this master
	ReconcileTick    time.Duration // between two reads of the catalog
	SpawnMover       SpawnMover    // nil: tier moves and rewrites make no progress
}

// Repair is the planner: the actor that decides which jobs exist and which steps they take.
type Repair struct {
	editor
	step     uint64                       // id of the newest assignment
	lookup   uint64                       // number of the newest lookup in the catalog
	status   *messages.ClusterStatusReply // its newest answer; nil before the first
	view     *inventory.View
	rest     *replication.Rest              // the rule of view
	rows     map[uint64]*messages.VolumeRow // of view
	due      []*messages.VolumeRow          // not at rest, as of the newest plan
	output   replication.Output             // of the newest plan
	scores   *messages.ScoreDisksReply      // the newest; nil before the first
	disks    []string                       // ascending
	diskRows []*messages.WorkerRow          // of disks; see messages.DisksOf
	behind   map[string]time.Time           // by disk: when its copies changed, until its report surely shows that

	copies           map[replication.Copy]*assignment // being settled or checked
	failed           map[replication.Copy]*failure
	verified         map[replication.Copy]verifiedCopy
	creating         map[replication.JobKey]time.Time
	granted          map[uint64][]grant // by job, within rateOver
	sweeps           map[string]*sweep  // by disk
	sweepTurn        sweepTurn
	scans            map[uint64]*scan  // by volume
	operatorRequests []operatorRequest // of operators, that wait for the catalog
	awaitLog         []operatorRequest // that wait for the state of the log first
	starting         maintenanceStart
	log              *messages.DescribeLogReply
	network          *messages.NetworkStatus // from the coordinator; only its cuts are current
	inDebt           [3]time.Time            // since when each tier has lacked copies
	lags             *messages.DescribeReplicationReply
	unconverted      *messages.ConversionReport // the newest; nil before the first
	unread           map[uint64][]unreadFile    // by volume
	idleUntil        time.Time                  // earliest next plan while the cluster is idle
	uneven           time.Time                  // next check for an automatic rebalance
	search           moveSearch

	waiting    map[bandwidthKey]bool // for bandwidth
	budget     pace.Budget
	precedence pace.Precedence
}

// failure is a copy that could not be made or read. It is not tried again before until.
type failure struct {
	reason string
	times  int
	until  time.Time
	check  bool // of a copy that the row has as verified
}

// verifiedCopy is a copy whose content has just been verified against its seal.
type verifiedCopy struct {
	replicaGen uint64
	at         time.Time
}

type due struct{}

const (
	// restTicks is how many ticks pass between two plans while nothing changes.
	restTicks = 5
	// verifiedTicks is the number of ticks for which a copy that was read counts as sound.
	verifiedTicks = 5
)

// New makes the actor.
func New(cfg Config) *Repair {
	view := inventory.NewView()
	return &Repair{
		view: view, rows: view.Rows(),
		editor: newEditor(cfg), behind: make(map[string]time.Time),
		copies: make(map[replication.Copy]*assignment), failed: make(map[replication.Copy]*failure),
		verified: make(map[replication.Copy]verifiedCopy), creating: make(map[replication.JobKey]time.Time),
		sweeps: make(map[string]*sweep), scans: make(map[uint64]*scan),
		granted: make(map[uint64][]grant),
		waiting: make(map[bandwidthKey]bool), unread: make(map[uint64][]unreadFile),
	}
}

// Receive handles one message; each case is one line.
func (r *Repair) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		r.step = r.Start(ctx)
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

func (r *Repair) onDue(ctx *runtime.Context) {
	ctx.After(r.cfg.ReconcileTick, due{})
	r.expire(ctx)
	r.readLog(ctx) // again, in case the log has restarted
	r.readCatalog(ctx)
}

// onScores reads the catalog. A disk report that arrived within a tick of a change may have been measured before it.
func (r *Repair) onScores(ctx *runtime.Context, m *messages.ScoreDisksReply) {
	if m.Request != r.lookup {
		return
	}
	r.scores = m
	maps.DeleteFunc(r.behind, func(disk string, changed time.Time) bool {
		age := time.Duration(m.Disks[disk].GetReportAgeMicros()) * time.Microsecond
		return ctx.Now().Sub(changed)-age > r.cfg.ReconcileTick
	})
	r.readChanges(ctx)
}

func (r *Repair) readChanges(ctx *runtime.Context) {
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), messages.StatusLookup(r.lookup, r.view.Query()))
}

// follow updates the view, and reports whether it has caught up with the catalog.
func (r *Repair) follow(s *messages.ClusterStatusReply) bool {
	r.disks, r.diskRows = messages.DisksOf(s.WorkerNodes, s.Workers)
	if r.rest.Fits(s.Cluster) {
		r.view.Recheck(r.rest.Learn(r.disks, r.diskRows))
	} else {
		r.rest = replication.NewRest(s.Cluster)
		r.rest.Learn(r.disks, r.diskRows)
		r.view.Judge(r.rest)
	}
	return r.view.Apply(s)
}

// reached reports whether a disk, or the data directory of a node, has been reported recently and is not missing.
func (r *Repair) reached(disk string) bool { return r.scores.GetDisks()[disk].GetReached() }

// serves reports whether a disk is reached and has not failed. Other disks are read last.
func (r *Repair) serves(disk string) bool {
	return r.reached(disk) && r.workerOf(disk).Disk(disk).GetState() == messages.DiskState_DISK_HEALTHY
}

// retired reports whether the disk with this index was removed, or drained so that its worker may have closed it.
func (r *Repair) retired(i int) bool {
	row := r.diskRows[i]
	return row.State == messages.WorkerState_LEFT || row.Disks[0].Draining && len(r.view.On(r.disks[i])) == 0
}

// workerOf returns the row of a disk's worker, or nil.
func (r *Repair) workerOf(disk string) *messages.WorkerRow {
	if i, found := slices.BinarySearch(r.status.WorkerNodes, messages.NodeOf(disk)); found {
		return r.status.Workers[i]
	}
	return nil
}

// readCatalog starts a plan. It requests the scores first, so that the rows are current when the plan is made.
func (r *Repair) readCatalog(ctx *runtime.Context) {
	r.lookup++
	ctx.Request(ctx.Runtime().Local(messages.PlacementPath), &messages.ScoreDisks{Request: r.lookup})
}

// onLookup makes a new plan. It waits until this master's start is in the log: before that the catalog may lack entries
// of an earlier master, and a plan could undo them.
func (r *Repair) onLookup(ctx *runtime.Context, m *messages.LookupReply) {
	if m.Header.GetRequest() == r.search.request && len(m.Answers) == 1 {
		r.onDueMoves(ctx, m.Answers[0])
		return
	}
	if m.Header.GetRequest() != r.lookup || len(m.Answers) != 1 || m.Answers[0].GetStatus() == nil {
		return
	}
	s := m.Answers[0].GetStatus()
	if s.Cluster.GetTerm() != r.cfg.Term || s.Cluster.GetGeneration() != r.cfg.Generation || s.Error != nil {
		return
	}
	if !r.follow(s) {
		r.readChanges(ctx)
		return
	}
	r.forgetDetached()
	idle := r.status.GetApplied() == s.Applied &&
		len(r.copies)+len(r.failed)+len(r.verified)+len(r.operatorRequests) == 0 &&
		!slices.ContainsFunc(s.Jobs, (*messages.JobRow).Active)
	if idle && ctx.Now().Before(r.idleUntil) {
		r.sweepCopies(ctx)
		return // nothing has been logged, and only disks may have changed
	}
	r.idleUntil = ctx.Now().Add(restTicks * r.cfg.ReconcileTick)
	r.status, r.due = s, r.view.Due()
	r.forget(ctx)
	r.output = replication.Plan(r.input(ctx))
	r.noteDebt(ctx.Now())
	r.driveJobs(ctx)
	r.sweepCopies(ctx)
	r.scanVolumes(ctx)
	r.answerRequests(ctx)
}

// forget drops outdated state: assignments whose copy or job is gone, failures that may be tried again, and jobs whose
// creation had no outcome.
func (r *Repair) forget(ctx *runtime.Context) {
	now := ctx.Now()
	maps.DeleteFunc(r.copies, func(key replication.Copy, a *assignment) bool {
		m := r.rows[key.Volume].MemberOn(key.Disk)
		return m == nil || m.ReplicaGen != a.replicaGen || a.JobID != 0 && !r.job(a.JobID).Active()
	})
	maps.DeleteFunc(r.granted, func(id uint64, _ []grant) bool { return !r.job(id).Active() })
	r.budget.Forget(func(id uint64) bool { return !r.job(id).Active() })
	maps.DeleteFunc(r.failed, func(key replication.Copy, x *failure) bool {
		m := r.rows[key.Volume].MemberOn(key.Disk)
		return m == nil || m.Verified && !x.check || now.After(x.until.Add(failureKept))
	})
	r.forgetUnread(now)
	maps.DeleteFunc(r.verified, func(_ replication.Copy, x verifiedCopy) bool {
		return now.Sub(x.at) > verifiedTicks*r.cfg.ReconcileTick
	})
	oldest := now.Add(-decisionTimeout.Get(ctx))
	maps.DeleteFunc(r.creating, func(_ replication.JobKey, since time.Time) bool { return since.Before(oldest) })
}

// input returns the input of the plan.
func (r *Repair) input(ctx *runtime.Context) replication.Input {
	now := ctx.Now()
	in := replication.Input{
		Rows: r.due, AtRest: r.rest.ByTier, AtRestOn: r.view.AtRestOn,
		Tiers: r.status.Cluster.Tiers, Pins: r.status.Cluster.Pins,
		ReplicationFactor: int(r.status.Cluster.ReplicationFactor),
		Ranking:           placement.RankingOf(r.scores.GetRankings()), Jobs: r.remembered(now),
		Settings: r.status.Cluster.Settings, SingleHost: r.status.Cluster.SingleHost,
		Brake: r.status.Cluster.GetBrake().GetEngaged(), BrakeReason: r.status.Cluster.GetBrake().GetReason(),
		Settling: make(map[replication.Copy]bool, len(r.copies)), Failed: make(map[replication.Copy]string),
		JustVerified: make(map[replication.Copy]bool, len(r.verified)), Tried: make(map[replication.Copy]bool),
	}
	for key := range r.copies {
		in.Settling[key] = true
	}
	for key, x := range r.failed {
		in.Tried[key] = true
		if now.Before(x.until) {
			in.Failed[key] = x.reason
		}
	}
	for key, x := range r.verified {
		in.JustVerified[key] = r.rows[key.Volume].MemberOn(key.Disk).GetReplicaGen() == x.replicaGen
	}
	in.Disks = make([]replication.Disk, len(r.disks))
	for i, id := range r.disks {
		d := replication.DiskOf(r.diskRows[i], r.workerOf(id).GetState(), r.scores.GetDisks()[id], r.cluster())
		_, d.Outdated = r.behind[id]
		if d.Unswept = !r.swept(id, now); !d.Unswept {
			d.Unlisted = r.sweeps[id].unlisted
		}
		in.Disks[i] = d
	}
	placement.AssignGroups(len(in.Disks), func(i int) *placement.Disk { return &in.Disks[i].Disk })
	in.PerDisk, in.Total = replication.Limits(in.Disks)
	return in
}

// cancelledFor is how long a cancelled rebalance or adaptation keeps the same job from starting by itself.
const cancelledFor = time.Hour

// remembered returns the jobs that the plan must know. It leaves out a cancelled rebalance or adaptation after
// cancelledFor, and an adaptation as soon as its tier was changed again.
func (r *Repair) remembered(now time.Time) []*messages.JobRow {
	return slices.DeleteFunc(slices.Clone(r.status.Jobs), func(j *messages.JobRow) bool {
		again := j.Kind == messages.JobKind_REBALANCE || j.Kind == messages.JobKind_ADAPT
		if j.State != messages.JobState_CANCELLED || !again {
			return false
		}
		// An end time in the future comes from a wrong clock.
		ended := now.Sub(time.UnixMilli(j.EndedUnixMs))
		return ended > cancelledFor || ended < -cancelledFor ||
			j.Kind == messages.JobKind_ADAPT &&
				tier.Row(r.cluster().GetTiers(), model.Tier(j.Tier)).GetChangedUnixMs() > j.EndedUnixMs
	})
}

func (r *Repair) cluster() *messages.ClusterRow { return r.status.GetCluster() }
