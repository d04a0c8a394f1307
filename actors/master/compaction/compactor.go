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

// A round takes three messages. The timer (due) asks the placement actor for the capacity of the disks. Its reply asks
// the catalog for the status, which includes the volume rows that have changed. The status then leads to planRound.
// Nothing in a round is retried: if a message is lost or a command fails, the next round sees the same rows again.

// Config is the epoch of the master to which the compactor belongs.
type Config struct {
	Generation, Term uint64 // the cluster generation and the Raft term
}

// Compactor is the actor. The package comment lists its invariants.
type Compactor struct {
	propose.Proposer
	cfg           Config
	lastRequest   uint64 // the counter from which all requests and moves take their numbers
	statusRequest uint64 // number of the newest lookup of the status; replies to older ones are ignored

	// The cluster, as of the newest status.
	applied uint64 // the log index of that status
	cluster *messages.ClusterRow
	nodes   []string              // the node ids of the workers, sorted
	workers []*messages.WorkerRow // parallel to nodes
	disks   []string              // the ids of all their disks
	// view is a copy of all volume rows. A round looks only at those that need attention (Due). The others are
	// represented by running sums, so that they add nothing to the cost of a round.
	view  *inventory.View
	rows  map[uint64]*messages.VolumeRow // all rows of view, by id; the view keeps the map current
	space rules.Space                    // the input of all rules

	// The results of the newest round.
	busy             bool   // a volume is being emptied, converted or dropped, so rounds are frequent
	urgent           bool   // a retiring volume is at risk or on a full disk, so compaction does not yield to clients
	maxInFlightBytes uint64 // of all passes together

	// The work in progress.
	compaction, conversion activity
	passes                 []*pass              // the next one to start a move comes first
	moves                  []*move              // of all passes, oldest first
	advancing              bool                 // advance is running; it must not be entered again
	yield                  rules.Yield          // pauses the passes while they delay the writes of clients
	proposedAt             map[uint64]time.Time // of the RetireVolume or DropVolume in flight, by volume
	loggedUnreadable       map[uint64]bool      // versions of the unreadable files that are already in the error log
	readers                readers              // the pins that the nodes have reported; see pins.go
	eviction               eviction
}

// These intervals between rounds replace compactEvery.
const (
	lowSpaceRoundInterval = 500 * time.Millisecond // while a disk is short of space
	busyRoundInterval     = 250 * time.Millisecond // while Compactor.busy is set
)

// due is the timer that begins a round.
type due struct{}

// New returns a compactor that knows no volumes yet.
func New(cfg Config) *Compactor {
	view := inventory.NewView()
	return &Compactor{
		Proposer:         propose.New(),
		cfg:              cfg,
		view:             view,
		rows:             view.Rows(),
		proposedAt:       make(map[uint64]time.Time),
		loggedUnreadable: make(map[uint64]bool),
		readers:          readers{nodes: make(map[string]*pinsOf)},
		conversion:       activity{backoffs: make(map[uint64]backoff)},
	}
}

// Receive implements runtime.Actor.
func (c *Compactor) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		// The numbers begin at random, because replies to requests from before a restart may still arrive.
		c.lastRequest = c.Start(ctx)
		ctx.After(compactEvery.Get(ctx), due{})

	// Rounds.
	case due:
		c.beginRound(ctx)
	case *messages.ScoreDisksReply:
		c.space.Disks = m.Disks
		c.requestStatus(ctx)
	case *messages.LookupReply:
		c.onLookup(ctx, m)
	case *messages.ListPinsReply:
		c.onPins(ctx, m)
	case *messages.CommitReply:
		c.OnOutcomes(ctx, m)

	// Moves, in the order of their steps.
	case *messages.BandwidthGranted:
		c.onBandwidth(ctx, m)
	case *messages.BeginReply:
		c.onTargetsGranted(ctx, m)
	case beginAgain:
		c.onBeginAgain(ctx, m)
	case *messages.Progress:
		c.onProgress(ctx, m)
	case *messages.CopyRecordReply:
		c.onCopied(ctx, m)
	case *messages.ReportVolumesReply:
		c.onWatermark(ctx, m)
	case *messages.VolumesInUse: // a gateway sends it only about slow writes
		c.yield.SlowWrites(ctx.Now())
	}
}

// beginRound schedules the next round, handles timeouts, and sends the first request of this round.
func (c *Compactor) beginRound(ctx *runtime.Context) {
	interval := compactEvery.Get(ctx)
	if slices.ContainsFunc(c.disks, c.isShort) {
		interval = lowSpaceRoundInterval
	}
	if c.busy {
		interval = busyRoundInterval
	}
	ctx.After(interval, due{})

	c.Expire(ctx.Now())
	c.checkTimeouts(ctx)
	ctx.Request(ctx.Runtime().Local(messages.PlacementPath), &messages.ScoreDisks{})
}

// isShort reports whether a disk is short of space.
func (c *Compactor) isShort(disk string) bool { return c.space.Short(disk) }

// requestStatus asks the catalog for the status, and for the volume rows that have changed since the previous one.
func (c *Compactor) requestStatus(ctx *runtime.Context) {
	c.lastRequest++
	c.statusRequest = c.lastRequest
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), messages.StatusLookup(c.statusRequest, c.view.Query()))
}

// onLookup dispatches a reply of the catalog. Each lookup of the compactor has exactly one item, so a reply with
// another number of answers has failed, and counts as lost.
func (c *Compactor) onLookup(ctx *runtime.Context, reply *messages.LookupReply) {
	if len(reply.Answers) != 1 {
		return
	}
	request := reply.Header.GetRequest()
	switch answer := reply.Answers[0]; {
	case answer.GetFindExtents() != nil:
		c.onPage(ctx, request, answer.GetFindExtents())
	case answer.GetQuotaStand() != nil:
		c.readers.onQuotas(request, answer.GetQuotaStand())
	case answer.GetStatus() != nil:
		c.onStatus(ctx, request, answer.GetStatus())
	}
}

// onStatus applies a status, and plans a round if the compactor's picture of the cluster is then complete and current.
func (c *Compactor) onStatus(ctx *runtime.Context, request uint64, status *messages.ClusterStatusReply) {
	// A status has only the changes since the view's position at the time of the request. An older reply could
	// therefore undo newer rows.
	if request != c.statusRequest || status.Error != nil {
		return
	}
	c.applied = status.Applied
	c.cluster = status.Cluster
	c.nodes = status.WorkerNodes
	c.workers = status.Workers

	// Until the catalog has applied this master's epoch, it may lack commands of the previous master.
	if c.cluster.GetTerm() != c.cfg.Term || c.cluster.GetGeneration() != c.cfg.Generation {
		return
	}

	c.updateSpace(status)
	caughtUp := c.updateView(status)
	if !caughtUp { // the changes did not fit into one reply
		c.requestStatus(ctx)
		return
	}
	c.planRound(ctx, status)
}

// updateSpace gives the rules the current settings, backups, jobs and disks.
func (c *Compactor) updateSpace(status *messages.ClusterStatusReply) {
	c.space.Settings = c.cluster.GetSettings()
	c.space.Backups = c.cluster.GetPins()
	c.space.ExpiredSnapshot = c.cluster.GetExpiredSnapshot()
	c.space.RunningMs = status.Expiry.GetRunningMs()
	c.space.Evictable = status.Evictable
	c.space.Repairing = slices.ContainsFunc(status.Jobs, rules.RestoresCopies)
	c.space.JobWaits = slices.ContainsFunc(status.Jobs, rules.AwaitsSpace)

	disks, owners := messages.DisksOf(c.nodes, c.workers)
	c.disks = disks
	c.space.SetDisks(c.cluster, disks, owners) // last, because it reads the settings
}

// updateView applies the changed volume rows, and reports whether the view has caught up with the catalog.
func (c *Compactor) updateView(status *messages.ClusterStatusReply) (caughtUp bool) {
	// space.Stable is the rule by which the view decides whether a volume needs attention. The view applies it to each
	// row that changes, but unchanged rows must be classified again when the rule's inputs change: all of them after a
	// change of settings, backups or hosts, and those of a disk when it becomes or stops being short of space.
	if !c.space.Stable.Fits(&c.space) {
		c.space.Stable = rules.NewStabilityRule(&c.space)
		c.view.SetRule(c.space.Stable)
	}
	changedDisks := c.space.Stable.UpdateDisks(&c.space, c.disks)
	c.view.Recheck(changedDisks)

	return c.view.Apply(status)
}

// planRound decides what to evict, convert, retire, move and drop. Each step reads what the earlier ones have stored in
// c.space.
func (c *Compactor) planRound(ctx *runtime.Context, status *messages.ClusterStatusReply) {
	c.compaction.job = activeJob(status.Jobs, messages.JobKind_COMPACTION)
	c.conversion.job = activeJob(status.Jobs, messages.JobKind_CONVERSION)

	// With a large backlog, each round postpones most volumes (see below). Some return in every round, so that none
	// is overlooked for ever.
	c.view.Resume(rules.Resumed)
	c.space.Rows = c.view.Due()

	// Pins decide how much dead space can be freed. That decides the pressure on each disk, and the pressure decides
	// which volumes are worth compacting.
	c.updatePins(ctx)
	evicting := c.relieveFullDisks(ctx, status.Evictable)
	c.maxInFlightBytes = c.inFlightLimit()

	// If the licence gives new volumes of a tier only one copy, a move would cost replicated content its other copies.
	movable := rules.Keeping(c.space.Movable(), license.SingleCopyTiers(c.cluster))

	// Conversion plans first, and its sealed volumes are not retired yet. Otherwise their records would move twice:
	// once for compaction, and again to change their scheme. converting has an entry for each volume that is due for
	// conversion, but the value is false if its compaction is too urgent to wait.
	converting := c.planConversion(ctx, status.Reviewing)
	compactable := slices.DeleteFunc(slices.Clone(movable), func(row *messages.VolumeRow) bool {
		return converting[row.Id] && row.State == messages.VolumeState_SEALED
	})
	c.planCompaction(ctx, compactable)
	c.busy = c.busy || len(converting) > 0
	c.dropUnpinned(ctx)

	// The report comes before the postponement. A postponed volume is added to the sums of the view while it is still
	// in space.Rows, so a later report would count it twice.
	c.reportSpace(ctx, evicting)
	c.view.Postpone(c.space.Surplus(movable))
}

// activeJob returns the job of a kind that has not ended, or nil.
func activeJob(jobs []*messages.JobRow, kind messages.JobKind) *messages.JobRow {
	for _, job := range jobs {
		if job.Kind == kind && job.Active() {
			return job
		}
	}
	return nil
}

// updatePins asks the nodes for their pins, and gives the rules those that are known so far.
func (c *Compactor) updatePins(ctx *runtime.Context) {
	c.askReaders(ctx, c.space.Rows)
	c.space.Readers = c.readerPins()

	// A node that this master has not seen yet may need old coded volumes to replay log entries that the cluster has
	// lost, so the compactor pins them on its behalf. Observe comes first: it looks for the replay pins of the nodes
	// themselves, and would mistake the one that Pin adds for such a pin.
	c.readers.replays.Observe(ctx.Now(), &c.space, c.nodes, c.workers)
	c.readers.forReplays = c.readers.replays.Pin(&c.space, c.cluster.GetTermStarts())
}

// relieveFullDisks handles the disks that stay short of space after ordinary compaction. It proposes to evict files if
// a lifecycle rule allows that for some file (evictable), and reports whether that may free space. It also sets
// space.HighPressure.
func (c *Compactor) relieveFullDisks(ctx *runtime.Context, evictable bool) (evicting bool) {
	needs := c.space.Needs(c.disks)
	if evictable {
		evicting = c.evict(ctx, needs)
	}

	// On a disk in space.HighPressure, even volumes with little dead content are compacted. That writes up to twenty
	// bytes for each one that it frees, so it begins only when eviction cannot help.
	c.space.HighPressure = make(map[string]bool)
	if !evicting {
		for _, need := range needs {
			c.space.HighPressure[need.Disk] = true
		}
	}

	// A tier move or a rewrite leaves the records that it has replaced as dead space, and may then wait for room. No
	// file is evicted for a job, so without high pressure it could wait for ever.
	for _, disk := range c.disks {
		if c.space.BlocksJob(disk) {
			c.space.HighPressure[disk] = true
		}
	}
	return evicting
}

// reportSpace tells the coordinator how much space is dead or pinned. While the report says Reclaiming, writes to full
// disks wait instead of being rejected, so a paused job must not say that.
func (c *Compactor) reportSpace(ctx *runtime.Context, evicting bool) {
	report := c.space.Report()
	// If content was deleted after this index, the coordinator does not trust the report, and lets writes wait, too.
	report.Applied = c.applied
	report.Reclaiming = (report.Reclaiming || evicting) && !c.compaction.paused()
	ctx.Send(ctx.Runtime().Local(messages.CoordinatorPath), report)
}

// planCompaction retires the volumes that are worth compacting, and starts passes over those that are already retiring.
func (c *Compactor) planCompaction(ctx *runtime.Context, rows []*messages.VolumeRow) {
	// The backoffs are rebuilt in each round. A pass takes records only from volumes that have an entry, so running
	// passes skip a volume that can no longer be emptied.
	var ready []*messages.VolumeRow
	backoffs := make(map[uint64]backoff)
	for _, row := range rows {
		if !c.hasRecordsToMove(row) {
			continue
		}
		backoffs[row.Id] = c.compaction.backoffs[row.Id]
		if !ctx.Now().Before(backoffs[row.Id].until) {
			ready = append(ready, row)
		}
	}
	c.compaction.backoffs = backoffs
	c.urgent = slices.ContainsFunc(ready, c.space.Urgent)
	c.busy = len(ready) > 0 || slices.ContainsFunc(rows, rules.Emptied)

	if c.compaction.paused() {
		c.stopPasses(ctx, &c.compaction)
		return
	}

	// The storm brake means that many workers have become unreachable together, probably because of the network. No
	// further volume is retired while it is engaged, but those that are already retiring are still emptied.
	if !c.cluster.GetBrake().GetEngaged() {
		for _, choice := range c.space.Retirements(rows) {
			// A moved record looks dead until its commit, so a volume that moves have just filled looks empty. If it
			// were retired, the catalog would reject their commits, and each later pass could fail in the same way.
			if !c.isMoveTarget(choice.Volume) {
				c.retire(ctx, choice)
			}
		}
	}

	// Moves take their bandwidth from the job, which actors/master/repair creates when it sees retiring volumes.
	if len(ready) > 0 && c.compaction.job != nil {
		const reserved = false // only for conversions; TargetOf decides for each record that compaction moves
		c.startPasses(ctx, &c.compaction, ready, reserved)
	}
}

// hasRecordsToMove reports whether a volume is retiring, and has live records that a pass should try to move. A volume
// with a lost range is tried only if it has a verified, undamaged copy, or if its readable records must be salvaged.
// Otherwise it stays retiring until that changes, or until its files are deleted.
func (c *Compactor) hasRecordsToMove(row *messages.VolumeRow) bool {
	if row.State != messages.VolumeState_RETIRING || row.LiveBytes <= 0 {
		return false
	}
	return len(row.Lost) == 0 || slices.ContainsFunc(row.Members, (*messages.VolumeMember).Whole) ||
		c.space.NeedsSalvage(row)
}

// retire proposes to retire a volume. A later round sees the new state, and starts a pass.
func (c *Compactor) retire(ctx *runtime.Context, choice rules.Choice) {
	cmd := &messages.Command{Kind: &messages.Command_RetireVolume{RetireVolume: &messages.RetireVolume{
		Volume: choice.Volume, Generation: choice.Generation, Cause: choice.Cause, Merge: choice.Merge,
	}}}
	c.proposeOnce(ctx, choice.Volume, "retire a volume", cmd, nil)
}

// drop proposes to drop an emptied volume that is not pinned. The catalog rejects that while any extent refers to the
// volume, so its copies are deleted only after the command has taken effect.
func (c *Compactor) drop(ctx *runtime.Context, id uint64) {
	row := c.rows[id]
	cmd := &messages.Command{Kind: &messages.Command_DropVolume{DropVolume: &messages.DropVolume{
		Volume: id, Generation: row.Generation,
	}}}
	c.proposeOnce(ctx, id, "drop a volume", cmd, func(ctx *runtime.Context) {
		delete(c.readers.first, id) // or dropUnpinned could propose the drop again before the next status
		c.deleteCopies(ctx, row)
		c.resetBackoffs(row)
	})
}

// deleteCopies frees the space of a dropped volume immediately. It does not wait for replies, because
// actors/master/repair finds and deletes the copies on disks that miss the order.
func (c *Compactor) deleteCopies(ctx *runtime.Context, row *messages.VolumeRow) {
	for _, m := range row.Members {
		ctx.Request(runtime.DiskActor(ctx.Runtime(), m.Disk), &messages.DropCopy{
			Header: &messages.Header{EpochGeneration: c.cluster.GetGeneration(), EpochTerm: c.cfg.Term},
			Volume: row.Id, ReplicaGen: m.ReplicaGen, Cause: "its volume was dropped",
			Checked: true, // no content depends on the copy, so even an adopted disk need not quarantine it
		})
	}
}

// proposeOnce proposes a command for a volume, unless an earlier one is in flight and has not timed out. Each round
// would otherwise repeat the command until the rows show its effect. step is a label for the log message. onApplied
// is called if the command has taken effect, and may be nil.
func (c *Compactor) proposeOnce(
	ctx *runtime.Context, volume uint64, step string, cmd *messages.Command, onApplied func(*runtime.Context),
) {
	proposedAt, inFlight := c.proposedAt[volume]
	if inFlight && ctx.Now().Sub(proposedAt) < compactSteps.Get(ctx) {
		return
	}
	c.proposedAt[volume] = ctx.Now()
	c.Propose(ctx, cmd, func(ctx *runtime.Context, outcome *messages.CommitOutcome) {
		delete(c.proposedAt, volume)
		if outcome.Dropped { // the command never entered the log
			return
		}
		rejection := outcome.Result.GetCode()
		ctx.Log().Info("compaction", "step", step, "volume", volume, "code", rejection)
		if onApplied != nil && rejection == "" {
			onApplied(ctx)
		}
	})
}
