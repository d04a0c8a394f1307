package worker

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/store/datadir"
)

// A disk can hang without returning an error, for example during a bus reset, on a disconnected network block device or
// on a frozen file system. The process still sends heartbeats, so only the worker itself can detect this. It treats the
// disk as failing until a probe succeeds. All timeouts count only the time in which the disk makes no progress
// (vfs.Progress), so a saturated disk is not affected.

// workWaits is the timeout of the worker's own disk operations, in multiples of AppendTimeout. One operation may need
// several syncs.
const workWaits = 2

// waiting tracks the pending disk operations in the order in which they started.
type waiting struct {
	next    uint64
	pending map[uint64]struct{}
	order   []begun // finished operations are trimmed from the front
}

type begun struct {
	number uint64
	at     time.Time
	// The request that waits for it; from is nil if there is none.
	from    *actor.PID
	request uint64
}

func (q *waiting) begin(now time.Time, from *actor.PID, request uint64) (number uint64) {
	if q.pending == nil {
		q.pending = make(map[uint64]struct{})
	}
	q.next++
	q.pending[q.next] = struct{}{}
	q.order = append(q.order, begun{q.next, now, from, request})
	return q.next
}

func (q *waiting) end(number uint64) {
	delete(q.pending, number)
	for len(q.order) > 0 {
		if _, waits := q.pending[q.order[0].number]; waits {
			return
		}
		q.order = q.order[1:]
	}
}

// oldest returns the start time of the oldest pending operation, or the argument if there is none.
func (q *waiting) oldest(otherwise time.Time) time.Time {
	if len(q.order) == 0 {
		return otherwise
	}
	return q.order[0].at
}

// fromDisk is the result of an operation started by atDisk.
type fromDisk struct {
	number uint64
	result any
}

type diskDue struct{}

// probed is the result of the probe of a disk that had hung.
type probed struct{ err error }

// atDisk does work outside the mailbox, and watches how long it takes.
func (w *Worker) atDisk(ctx *runtime.Context, work func() any) {
	number := w.atWork.begin(ctx.Now(), nil, 0)
	w.watchDisk(ctx)
	ctx.Offload(func() any { return &fromDisk{number, work()} })
}

func (w *Worker) watchDisk(ctx *runtime.Context) {
	if !w.diskTimerSet {
		w.diskTimerSet = true
		ctx.After(checkEvery.Get(ctx), diskDue{})
	}
}

func (w *Worker) onFromDisk(ctx *runtime.Context, m *fromDisk) {
	w.atWork.end(m.number)
	if p, ok := m.result.(*probed); ok {
		w.onProbed(ctx, p.err)
		return
	}
	w.Receive(ctx, m.result)
}

// onDiskDue checks whether a disk operation has timed out.
func (w *Worker) onDiskDue(ctx *runtime.Context) {
	w.diskTimerSet = len(w.atWork.pending)+len(w.reads.pending)+len(w.fences.pending) > 0
	if !w.diskTimerSet {
		return
	}
	ctx.After(checkEvery.Get(ctx), diskDue{})
	stall := ctx.Runtime().DiskProgress().WriteStall(w.atWork.oldest(ctx.Now()), ctx.Now())
	if stall > workWaits*w.cfg.AppendTimeout+ctx.Slack() {
		w.diskHangs(ctx)
	}
	w.reportProgress(ctx)
}

// reportProgress sends Progress for the reads and orders that wait for a working disk. The requesters' timeouts begin
// when it stops, so it tolerates only a short stall.
func (w *Worker) reportProgress(ctx *runtime.Context) {
	now, disk, tolerated := ctx.Now(), ctx.Runtime().DiskProgress(), w.cfg.AppendTimeout/3
	advances := func(began time.Time, stall func(began, now time.Time) time.Duration) bool {
		return stall(began, now) < min(now.Sub(began), checkEvery.Get(ctx)+tolerated)
	}
	var requesters runtime.Requesters
	add := func(q *waiting) {
		for _, op := range q.order {
			if _, pending := q.pending[op.number]; pending && advances(op.at, disk.ReadStall) {
				requesters.Add(op.from, op.request)
			}
		}
	}
	add(&w.reads)
	if w.disk.failing == "" {
		add(&w.fences)
	}
	if advances(w.atWork.oldest(now), disk.WriteStall) {
		for _, o := range w.orders {
			requesters.Add(o.from, o.m.GetHeader().GetRequest())
		}
		for _, id := range slices.Sorted(maps.Keys(w.opening)) {
			requesters.Add(w.opening[id].to, w.opening[id].req.Header.GetRequest())
		}
	}
	requesters.Progress(ctx)
}

// diskHangs marks the disk as failing until a probe succeeds, and reports that to the master immediately.
func (w *Worker) diskHangs(ctx *runtime.Context) {
	d := &w.disk
	if d.probing {
		return
	}
	if d.failing == "" {
		d.failing = fmt.Sprintf("it has not answered since %s", ctx.Now().UTC().Format(time.RFC3339))
		ctx.Log().Error("the disk does not answer; it accepts no new data until it does")
	}
	d.probing = true
	fs := ctx.Runtime().FS()
	w.atDisk(ctx, func() any { return &probed{datadir.ProbeDisk(fs)} })
	if w.capacity == nil {
		return
	}
	w.capacity = proto.CloneOf(w.capacity)
	w.capacity.Failing, w.capacity.AcceptsWrites, w.capacity.WritableBytes = d.failing, false, 0
	w.reportCapacity(ctx)
}

func (w *Worker) reportCapacity(ctx *runtime.Context) {
	ctx.Send(w.master, w.capacity)
	ctx.Send(ctx.Runtime().Local(w.cfg.MemberPath), w.capacity)
}
