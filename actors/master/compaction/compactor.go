package compaction

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	rules "tiercel/cluster/compaction"
	"tiercel/cluster/inventory"
	"tiercel/cluster/license"
	"tiercel/messages"
)

// Config is set by the node.
type Config struct {
	Generation, Term uint64 // epoch of this master
}

// Compactor is the actor. It does not retry a failed move: the next pass finds the extent again.
type Compactor struct {
	propose.Proposer
	cfg        Config
	next       uint64 // number of the newest request
	lookup     uint64 // number of the newest lookup of the rows
	applied    uint64 // applied index of that lookup; a pass reads at or above it
	cluster    *messages.ClusterRow
	nodes      []string // workers, in order
	workers    []*messages.WorkerRow
	disks      []string // of all workers, in order
	view       *inventory.View
	rows       map[uint64]*messages.VolumeRow // of view
	busy       bool                           // a volume is being emptied or dropped
	proposedAt map[uint64]time.Time           // RetireVolume and DropVolume in flight, by volume

	passes                 []*pass // the next one to start a move comes first
	moves                  []*move // of all passes, oldest first
	advancing              bool    // advance is running
	window                 uint64  // bytes that all passes may have in flight
	yield                  rules.Yield
	urgent                 bool // a due volume is Urgent, so compaction does not yield
	compaction, conversion work
	loggedUnreadable       map[uint64]bool // versions of the unreadable files already logged
	space                  rules.Space     // as of the newest rows
	readers                readers
	eviction               eviction
}

// Intervals of the compactor.
const (
	compactShort = 500 * time.Millisecond // while a disk is short of space
	compactBusy  = 250 * time.Millisecond // while a volume is being emptied
)

type due struct{}

// New makes the actor.
func New(cfg Config) *Compactor {
	view := inventory.NewView()
	return &Compactor{
		Proposer: propose.New(), cfg: cfg, view: view, rows: view.Rows(),
		proposedAt: make(map[uint64]time.Time), loggedUnreadable: make(map[uint64]bool),
		readers: readers{nodes: make(map[string]*pinsOf)}, conversion: work{backoffs: make(map[uint64]backoff)},
	}
}

// Receive handles one message; each case is one line.
func (c *Compactor) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		c.next = c.Start(ctx)
		ctx.After(compactEvery.Get(ctx), due{})
	case due:
		c.onCompactDue(ctx)
	case *messages.LookupReply:
		c.onLookup(ctx, m)
	case *messages.CommitReply:
		c.OnOutcomes(ctx, m)
	case *messages.ScoreDisksReply:
		c.space.Disks = m.Disks
		c.readRows(ctx)
	case *messages.ListPinsReply:
		c.onPins(ctx, m)
	case *messages.BandwidthGranted:
		c.onBandwidth(ctx, m)
	case *messages.BeginReply:
		c.onBegun(ctx, m)
	case beginAgain:
		c.onBeginAgain(ctx, m)
	case *messages.VolumesInUse:
		c.yield.SlowWrites(ctx.Now())
	case *messages.Progress:
		c.onProgress(ctx, m)
	case *messages.CopyRecordReply:
		c.onCopied(ctx, m)
	case *messages.ReportVolumesReply:
		c.onHeld(ctx, m)
	}
}

// onCompactDue begins a round.
func (c *Compactor) onCompactDue(ctx *runtime.Context) {
	pause := compactEvery.Get(ctx)
	if slices.ContainsFunc(c.disks, c.isShort) {
		pause = compactShort
	}
	if c.busy {
		pause = compactBusy
	}
	ctx.After(pause, due{})
	c.Expire(ctx.Now())
	c.sweep(ctx)
	ctx.Request(ctx.Runtime().Local(messages.PlacementPath), &messages.ScoreDisks{})
}

func (c *Compactor) readRows(ctx *runtime.Context) {
	c.next++
	c.lookup = c.next
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), messages.StatusLookup(c.lookup, c.view.Query()))
}

func (c *Compactor) onLookup(ctx *runtime.Context, m *messages.LookupReply) {
	if len(m.Answers) != 1 {
		return
	}
	if page := m.Answers[0].GetFindExtents(); page != nil {
		c.onPage(ctx, m.Header.GetRequest(), page)
		return
	}
	if usage := m.Answers[0].GetQuotaStand(); usage != nil {
		c.readers.onQuotas(m.Header.GetRequest(), usage)
		return
	}
	s := m.Answers[0].GetStatus()
	if s == nil || m.Header.GetRequest() != c.lookup || s.Error != nil {
		return
	}
	c.applied = s.Applied
	c.cluster, c.nodes, c.workers = s.Cluster, s.WorkerNodes, s.Workers
	// Until this master's epoch is in the log, the rows may be outdated.
	if c.cluster.GetTerm() != c.cfg.Term || c.cluster.GetGeneration() != c.cfg.Generation {
		return
	}
	if !c.follow(s) {
		c.readRows(ctx)
		return
	}
	c.compaction.job = activeJob(s.Jobs, messages.JobKind_COMPACTION)
	c.conversion.job = activeJob(s.Jobs, messages.JobKind_CONVERSION)
	c.view.Resume(rules.Resumed)
	c.space.Rows = c.view.Due()
	c.askReaders(ctx, c.space.Rows)
	c.space.Readers = c.readerPins()
	c.readers.replays.Observe(ctx.Now(), &c.space, c.nodes, c.workers)
	c.readers.forReplays = c.readers.replays.Pin(&c.space, c.cluster.GetTermStarts())
	needs := c.space.Needs(c.disks)
	evicting := s.Evictable && c.evict(ctx, needs)
	c.space.Squeezed = make(map[string]bool)
	for _, need := range needs {
		if !evicting {
			c.space.Squeezed[need.Disk] = true
		}
	}
	for _, disk := range c.disks {
		if c.space.BlocksJob(disk) {
			c.space.Squeezed[disk] = true
		}
	}
	c.window = c.windowBytes()
	movable := rules.Keeping(c.space.Movable(), license.SingleCopyTiers(c.cluster))
	converting := c.planConversion(ctx, s.Reviewing)
	c.planVolumes(ctx, slices.DeleteFunc(slices.Clone(movable), func(row *messages.VolumeRow) bool {
		return converting[row.Id] && row.State == messages.VolumeState_SEALED
	}))
	c.busy = c.busy || len(converting) > 0
	c.dropUnpinned(ctx)
	report := c.space.Report()
	report.Applied = s.Applied
	report.Reclaiming = (report.Reclaiming || evicting) &&
		c.compaction.job.GetState() != messages.JobState_PAUSED
	ctx.Send(ctx.Runtime().Local(messages.CoordinatorPath), report)
	c.view.Postpone(c.space.Surplus(movable))
}

func activeJob(jobs []*messages.JobRow, kind messages.JobKind) *messages.JobRow {
	for _, job := range jobs {
		if job.Kind == kind && job.Active() {
			return job
		}
	}
	return nil
}

// follow updates the view, and reports whether it has caught up with the catalog.
func (c *Compactor) follow(s *messages.ClusterStatusReply) bool {
	space := &c.space
	space.Settings, space.Backups = c.cluster.GetSettings(), c.cluster.GetPins()
	space.RunningMs, space.Evictable = s.Expiry.GetRunningMs(), s.Evictable
	space.ExpiredSnapshot = c.cluster.GetExpiredSnapshot()
	space.Repairing = slices.ContainsFunc(s.Jobs, rules.RestoresCopies)
	space.JobWaits = slices.ContainsFunc(s.Jobs, rules.AwaitsSpace)
	disks, rows := messages.DisksOf(c.nodes, c.workers)
	c.disks = disks
	space.SetDisks(c.cluster, disks, rows)
	if !space.Rest.Fits(space) {
		space.Rest = rules.NewRest(space)
		c.view.Judge(space.Rest)
	}
	c.view.Recheck(space.Rest.Learn(space, disks))
	return c.view.Apply(s)
}

// planVolumes retires the volumes that are worth compacting, and starts passes over the retiring ones.
func (c *Compactor) planVolumes(ctx *runtime.Context, rows []*messages.VolumeRow) {
	var due []*messages.VolumeRow
	w, retiring := &c.compaction, make(map[uint64]backoff)
	for _, row := range rows {
		if row.State == messages.VolumeState_RETIRING && row.LiveBytes > 0 &&
			(len(row.Lost) == 0 || slices.ContainsFunc(row.Members, whole) || c.space.NeedsSalvage(row)) {
			retiring[row.Id] = w.backoffs[row.Id]
			if !ctx.Now().Before(retiring[row.Id].until) {
				due = append(due, row)
			}
		}
	}
	c.urgent = slices.ContainsFunc(due, c.space.Urgent)
	w.backoffs, c.busy = retiring, len(due) > 0 || slices.ContainsFunc(rows, rules.Emptied)
	if w.job.GetState() == messages.JobState_PAUSED {
		c.stopPasses(ctx, w)
		return
	}
	if !c.cluster.GetBrake().GetEngaged() {
		for _, choice := range c.space.Retirements(rows) {
			if !c.writesTo(choice.Volume) {
				c.retire(ctx, choice)
			}
		}
	}
	// actors/master/repair creates a job for the retiring volumes. Moves count against its bandwidth.
	if len(due) > 0 && w.job != nil {
		c.begin(ctx, w, due, false)
	}
}

// whole reports whether a copy is known to be good.
func whole(m *messages.VolumeMember) bool { return m.GetVerified() && !m.GetDamaged() }

func (c *Compactor) retire(ctx *runtime.Context, choice rules.Choice) {
	c.once(ctx, choice.Volume, "retire a volume",
		&messages.Command{Kind: &messages.Command_RetireVolume{RetireVolume: &messages.RetireVolume{
			Volume: choice.Volume, Generation: choice.Generation, Cause: choice.Cause, Merge: choice.Merge,
		}}}, nil)
}

func (c *Compactor) isShort(disk string) bool { return c.space.Short(disk) }

// drop proposes to drop a volume. The catalog refuses while any extent refers to it.
func (c *Compactor) drop(ctx *runtime.Context, id uint64) {
	row := c.rows[id]
	c.once(ctx, id, "drop a volume",
		&messages.Command{Kind: &messages.Command_DropVolume{DropVolume: &messages.DropVolume{
			Volume: id, Generation: row.Generation,
		}}}, func(ctx *runtime.Context) {
			delete(c.readers.first, id)
			c.deleteCopies(ctx, row)
			c.endRests(row)
		})
}

// deleteCopies frees the space of a dropped volume immediately. The sweep of actors/master/repair finds the copies of
// disks that miss the order.
func (c *Compactor) deleteCopies(ctx *runtime.Context, row *messages.VolumeRow) {
	for _, m := range row.Members {
		ctx.Request(runtime.DiskActor(ctx.Runtime(), m.Disk), &messages.DropCopy{
			Header: &messages.Header{EpochGeneration: c.cluster.GetGeneration(), EpochTerm: c.cfg.Term},
			Volume: row.Id, ReplicaGen: m.ReplicaGen, Cause: "its volume was dropped", Checked: true,
		})
	}
}

// once proposes a command for a volume unless one is already pending. then is called when it has taken effect; it may
// be nil.
func (c *Compactor) once(
	ctx *runtime.Context, volume uint64, what string, cmd *messages.Command, then func(*runtime.Context),
) {
	if since, already := c.proposedAt[volume]; already && ctx.Now().Sub(since) < compactSteps.Get(ctx) {
		return
	}
	c.proposedAt[volume] = ctx.Now()
	c.Propose(ctx, cmd, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		delete(c.proposedAt, volume) // the next read of the rows shows the outcome
		if o.Dropped {
			return
		}
		ctx.Log().Info("compaction", "step", what, "volume", volume, "code", o.Result.GetCode())
		if then != nil && o.Result.GetCode() == "" {
			then(ctx)
		}
	})
}
