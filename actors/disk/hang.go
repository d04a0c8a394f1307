package disk

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
)

// A disk can hang without returning an error, for example during a bus reset, on a disconnected network block device or
// on a frozen file system. The process still sends heartbeats, so only this actor can detect this. It treats the
// disk as failing until a probe succeeds. All timeouts count only the time in which the disk makes no progress
// (vfs.Progress), so a saturated disk is not affected.

// workWaits is the timeout of the actor's own disk operations, in multiples of AppendTimeout. One operation may need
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
	if len(q.order) > 2*len(q.pending) { // finished operations must not pile up behind a stuck one
		q.order = slices.DeleteFunc(q.order, func(op begun) bool {
			_, waits := q.pending[op.number]
			return !waits
		})
	}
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

// atDisk does work outside the mailbox, and watches how long it takes.
func (d *Disk) atDisk(ctx *runtime.Context, work func() any) {
	d.watchDisk(ctx)
	d.inRound(ctx, work)
}

// inRound is atDisk for periodic work. It sets no timer: the next round starts to watch work that is still pending.
func (d *Disk) inRound(ctx *runtime.Context, work func() any) {
	number := d.atWork.begin(ctx.Now(), nil, 0)
	ctx.OffloadTo(d.cfg.Device, func() any { return &fromDisk{number, work()} })
}

func (d *Disk) hasPendingWork() bool {
	return len(d.atWork.pending)+len(d.reads.pending)+len(d.fences.pending) > 0 || d.probes.reading
}

func (d *Disk) hangTimeout(ctx *runtime.Context) time.Duration {
	return workWaits*d.cfg.AppendTimeout + ctx.Slack()
}

func (d *Disk) watchDisk(ctx *runtime.Context) {
	if !d.diskTimerSet {
		d.diskTimerSet = true
		ctx.After(checkEvery.Get(ctx), diskDue{})
	}
}

func (d *Disk) onFromDisk(ctx *runtime.Context, m *fromDisk) {
	d.atWork.end(m.number)
	// The result is an ordinary message of the actor, such as volumeOpened.
	d.Receive(ctx, m.result)
}

// onDiskDue checks whether a disk operation has timed out.
func (d *Disk) onDiskDue(ctx *runtime.Context) {
	d.diskTimerSet = d.hasPendingWork()
	if !d.diskTimerSet {
		return
	}
	ctx.After(checkEvery.Get(ctx), diskDue{})
	now := ctx.Now()
	progress := d.cfg.Device.Progress()
	readHangs := d.probes.reading && progress.ReadStall(d.probes.readAt, now) > d.hangTimeout(ctx)
	// A test read that hangs makes the disk unreadable immediately. This count reaches both limits of unreadable.
	if readHangs {
		d.health.failedReads = unreadableAgainAfter
	}
	if readHangs || progress.WriteStall(d.atWork.oldest(now), now) > d.hangTimeout(ctx) {
		d.diskHangs(ctx)
	}
	d.reportProgress(ctx)
}

// reportProgress sends Progress for the reads and orders that wait for a working disk. The requesters' timeouts begin
// when it stops, so it tolerates only a short stall.
func (d *Disk) reportProgress(ctx *runtime.Context) {
	now := ctx.Now()
	disk := d.cfg.Device.Progress()
	tolerated := d.cfg.AppendTimeout / 3
	// An operation advances if the disk has made progress since it began, and that progress is recent.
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
	add(&d.reads)
	// A fence on a failing disk gets no Progress, so the master's timeout runs for it.
	if d.health.failing() == "" {
		add(&d.fences)
	}
	// These wait for the actor's own writes: orders for the write of a new epoch, and openings for their files.
	if advances(d.atWork.oldest(now), disk.WriteStall) {
		for _, o := range d.orders {
			requesters.Add(o.from, o.m.GetHeader().GetRequest())
		}
		for _, id := range slices.Sorted(maps.Keys(d.opening)) {
			requesters.Add(d.opening[id].to, d.opening[id].req.Header.GetRequest())
		}
	}
	requesters.Progress(ctx)
}

// diskHangs marks the disk as failing until a probe succeeds, and reports that to the master immediately.
func (d *Disk) diskHangs(ctx *runtime.Context) {
	if h := &d.health; h.hung == "" {
		h.hung = fmt.Sprintf("it has not answered since %s", ctx.Now().UTC().Format(time.RFC3339))
		ctx.Log().Error("the disk does not answer; it accepts no new data until it does", "path", d.cfg.Path)
		// A new epoch that is stuck on this disk would block all orders, so the data directory stores it instead.
		d.raiseOnNode(ctx)
		d.probeRead(ctx)
	}
	d.reportHealth(ctx)
}

// hangError returns an error while a content disk hangs, so that repeated orders do not pile up in its queue. Orders
// wait for a data directory, which may be the only disk of the cluster.
func (d *Disk) hangError() error {
	if d.health.hung == "" || d.isDataDir() {
		return nil
	}
	return model.Errorf(model.CodeUnavailable, "accept order", "the disk %s does not answer", d.cfg.ID)
}
