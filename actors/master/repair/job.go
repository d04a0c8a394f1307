package repair

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// job is the actor of one job. It executes the job's steps and logs its progress and its end. After a restart it
// continues from the next JobWork, which has the job's row and all steps in progress.
type job struct {
	editor
	work     *messages.JobWork // the newest; nil before the first
	copies   map[replication.Copy]*copyStep
	scrubbed map[string]*messages.ScrubCopiesReply // the newest of each disk
	mover    *actor.PID                            // until it has terminated; nil: none
	moved    *messages.MoverReport                 // the newest; nil for a job without a mover

	// The progress, which is newer than the row.
	doneBytes, doneItems   uint64
	totalBytes, totalItems uint64
	reported, ending       time.Time // when the progress and the end were last proposed
}

// reportJobEvery is the minimum interval between two progress entries of a job in the log.
const reportJobEvery = 2 * time.Second

// Receive handles one message; each case is one line.
func (j *job) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		j.Start(ctx)
	case *actor.Stopping:
		j.stopScrub(ctx)
	case *messages.JobWork:
		j.onWork(ctx, m)
	case *messages.CommitReply:
		j.OnOutcomes(ctx, m)
	case *messages.SettleVolumeReply:
		j.onSettled(ctx, m)
	case *messages.VerifyCopyReply:
		j.onVerified(ctx, m)
	case *messages.DropCopyReply:
		j.onDropped(ctx, m)
	case *messages.ScrubCopiesReply:
		j.onScrubbed(m)
	case moved:
		j.onMoved(m)
	case *actor.Terminated:
		j.mover = nil
	}
}

func (j *job) id() uint64 { return j.work.GetJob().GetId() }

func (j *job) onWork(ctx *runtime.Context, w *messages.JobWork) {
	if remote(ctx) {
		return
	}
	if row := w.Job; j.work == nil && row != nil {
		// The row's DoneBytes includes unfinished copies. doneBytes counts each copy in full when it ends, so they
		// would count twice.
		j.doneBytes = row.DoneBytes - row.PartialBytes
		j.doneItems = row.DoneItems
		j.totalBytes = row.TotalBytes
		j.totalItems = row.TotalItems
	}
	j.work = w
	j.expire(ctx)
	j.takeSteps(ctx)
	// The planner knows what blocks a job, and when it is done. The exceptions are scrubs and movers, whose progress
	// only this actor sees.
	blockers := w.Blockers
	done := w.Done
	switch w.Job.GetKind() {
	case messages.JobKind_JOB_KIND_UNSPECIFIED:
		return // steps of no job have no row to report to
	case messages.JobKind_SCRUB:
		blockers, done = j.scrub(ctx)
	case messages.JobKind_TIER_MOVE, messages.JobKind_REWRITE, messages.JobKind_IMAGE:
		blockers, done = j.superviseMover(ctx)
	case messages.JobKind_COMPACTION, messages.JobKind_CONVERSION: // the compactor works; a decrease counts as done
		j.totalBytes = max(j.totalBytes, w.RemainingBytes)
		j.totalItems = max(j.totalItems, w.RemainingItems)
		j.doneBytes = j.totalBytes - w.RemainingBytes
		j.doneItems = j.totalItems - w.RemainingItems
	default: // work that became unnecessary, for example because a disk returned, does not count as done
		j.totalBytes = j.doneBytes + w.RemainingBytes
		j.totalItems = j.doneItems + w.RemainingItems
	}
	j.logProgress(ctx, firstOf(blockers, 16), done)
}

// partialBytes returns how much of the remaining work the unfinished copies have done.
func (j *job) partialBytes() (bytes uint64) {
	for _, s := range j.work.Steps {
		if c := j.copies[replication.Copy{Volume: s.Volume.Id, Disk: s.Disk}]; c != nil && c.state != stepEnded {
			bytes += s.CopiedBytes
		}
	}
	return min(bytes, j.work.RemainingBytes)
}

// logProgress writes the job's progress into its row, at most once per reportJobEvery, and ends the job if it is done.
func (j *job) logProgress(ctx *runtime.Context, blockers []string, done bool) {
	row := j.work.Job
	now := ctx.Now()
	partial := j.partialBytes()
	update := &messages.UpdateJob{
		Id: row.Id, OwnerGeneration: j.cfg.Generation, OwnerTerm: j.cfg.Term, Walk: j.moved.GetWalk(),
		Blockers: blockers, Quarantined: firstOf(j.work.Quarantined, 16), PartialBytes: partial,
		TotalBytes: j.totalBytes, DoneBytes: j.doneBytes + partial, TotalItems: j.totalItems, DoneItems: j.doneItems,
	}
	// A row from an earlier term counts as changed, so that the catalog learns the new owner and rejects the updates of
	// the old one. The owner is the master that runs the job. Walk is the position of a mover. Quarantined lists the
	// volumes that the job has failed on and continues without; it has nothing to do with quarantined files.
	same := row.TotalBytes == j.totalBytes && row.DoneBytes == update.DoneBytes && row.TotalItems == j.totalItems &&
		row.DoneItems == j.doneItems && slices.Equal(row.Blockers, blockers) && proto.Equal(row.Walk, update.Walk) &&
		len(row.Quarantined) == len(update.Quarantined) && row.OwnerTerm == j.cfg.Term
	// After the end was proposed, nothing is logged until its outcome is overdue. The last update of a job is never
	// skipped or delayed.
	if now.Sub(j.ending) < decisionTimeout.Get(ctx) || (!done && (same || now.Sub(j.reported) < reportJobEvery)) {
		return
	}
	j.reported = now
	j.Propose(ctx, &messages.Command{Kind: &messages.Command_UpdateJob{UpdateJob: update}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) { tookEffect(ctx, "report a job", o) })
	if done {
		j.ending = now
		j.endJob(ctx, row, messages.JobState_DONE, "")
	}
}

// endJob logs the final state of a job.
func (e *editor) endJob(ctx *runtime.Context, row *messages.JobRow, to messages.JobState, cause string) {
	e.Propose(ctx, &messages.Command{Kind: &messages.Command_ChangeJobState{
		ChangeJobState: &messages.ChangeJobState{Id: row.Id, To: to, Cause: clipText(cause)},
	}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		if tookEffect(ctx, "end a job", o) {
			ctx.Log().Info("a job has ended", "job", row.Id, "kind", row.Kind.String(), "subject", row.Subject,
				"state", to.String())
		}
	})
}
