package repair

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// Tier moves, rewrites and the image job decode content, which needs keys. So blocking code above the edge does their
// work: the mover (internal/data/mover), which is a child of the job's actor.

// SpawnMover starts the mover of a job as a child of the calling actor. It continues at from, and calls report on any
// goroutine.
type SpawnMover func(
	ctx *runtime.Context, job *messages.JobRow, from *messages.MoverReport, report func(*messages.MoverReport),
) *actor.PID

// superviseMover keeps a mover running unless the job is paused. It returns the blockers, and whether the job is done.
func (j *job) superviseMover(ctx *runtime.Context) (blockers []string, done bool) {
	row := j.work.Job
	// This actor has just started, so it continues from the position in the row.
	if j.moved == nil {
		j.moved = &messages.MoverReport{
			Walk: row.Walk, Blockers: row.Blockers,
			TotalBytes: row.TotalBytes, DoneBytes: row.DoneBytes, TotalItems: row.TotalItems, DoneItems: row.DoneItems,
		}
	}
	// The catalog increments Restarts when an operator requests a rewrite again. Keys or rules may have changed for the
	// files that the walk has passed, so it starts over.
	restarted := j.moved.Walk.GetRestarts() != row.Restarts
	if restarted {
		j.moved = &messages.MoverReport{Walk: &messages.JobWalk{Restarts: row.Restarts}}
	}
	switch running := row.State == messages.JobState_RUNNING; {
	case j.mover != nil && (restarted || !running):
		// The next JobWork after Terminated starts a new mover, if the job runs. j.mover stays set until then, so two
		// movers never run concurrently.
		ctx.Stop(j.mover)
	case j.mover == nil && running && !j.moved.Done && j.cfg.SpawnMover != nil:
		notify := ctx.Callback()
		j.mover = j.cfg.SpawnMover(ctx, row, j.moved, func(m *messages.MoverReport) { notify(moved{m}, nil) })
	}
	m := j.moved
	j.totalBytes = m.TotalBytes
	j.doneBytes = m.DoneBytes
	j.totalItems = m.TotalItems
	j.doneItems = m.DoneItems
	for _, text := range m.Blockers {
		blockers = append(blockers, clipText(text))
	}
	return blockers, m.Done
}

// moved carries a report of the job's own mover.
type moved struct{ report *messages.MoverReport }

// onMoved ignores the reports of a walk that has started over since.
func (j *job) onMoved(m moved) {
	if m.report.Walk.GetRestarts() == j.moved.Walk.GetRestarts() {
		j.moved = m.report
	}
}

// moveSearch is the planner's search for a file that can change its tier now.
type moveSearch struct {
	request uint64
	at      time.Time // of that request
}

// searchEvery is the pause between two searches.
const searchEvery = 2 * time.Second

var tierMoveKey = replication.JobKey{Kind: messages.JobKind_TIER_MOVE}

// searchDueMoves searches for a movable file if the catalog says that a tier move is due. That alone starts no job,
// because a locked file may be overdue for years.
func (r *Repair) searchDueMoves(ctx *runtime.Context) {
	if r.status.MovesDue && r.jobID(tierMoveKey) == 0 && ctx.Now().Sub(r.search.at) >= searchEvery {
		r.requestDueMoves(ctx, "")
	}
}

func (r *Repair) requestDueMoves(ctx *runtime.Context, after string) {
	r.search = moveSearch{ctx.Rand() | 1<<63, ctx.Now()} // differs from the numbers of other lookups
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.Lookup{
		Header: &messages.Header{Request: r.search.request},
		Items: []*messages.LookupItem{{Kind: &messages.LookupItem_Query{
			Query: messages.NewQuery("", &messages.DueMovesQuery{After: after}),
		}}},
	})
}

func (r *Repair) onDueMoves(ctx *runtime.Context, answer *messages.LookupAnswer) {
	switch page := answer.GetQuery().GetDueMoves(); {
	case len(page.GetMoves()) > 0:
		r.createJob(ctx, tierMoveKey, "lifecycle rules ask for files in another tier", 0, 0)
	// This page has no movable file, but a later one may. The search ends at the first, because the mover finds the
	// others itself.
	case page.GetNext() != "":
		r.requestDueMoves(ctx, page.Next)
	}
}

var imageKey = replication.JobKey{Kind: messages.JobKind_IMAGE}

// startImages starts the job that computes the digests of requested images.
func (r *Repair) startImages(ctx *runtime.Context) {
	if r.status.ImagesPending && r.jobID(imageKey) == 0 {
		r.createJob(ctx, imageKey, "releases were requested as images", 0, 0)
	}
}
