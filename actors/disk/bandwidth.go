package disk

import (
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/messages"
)

// busyPause is the pause between two pieces of unlimited background work while user writes keep the disk busy.
const busyPause = 250 * time.Millisecond

// turns limits the rate at which background work uses the disk.
type turns struct {
	bucket pace.Bucket
	node   *nodeRate // applies the same limit to all disks together; nil: the limit is for one disk
}

// take charges bytes and returns how long to wait before using them. User load lowers the rate.
func (t *turns) take(now time.Time, rate, bytes uint64, load float64) time.Duration {
	t.bucket.SetRate(now, pace.Share(rate, load))
	wait := t.bucket.Take(now, bytes)
	if t.node != nil {
		wait = max(wait, t.node.take(now, rate, bytes))
	}
	// A rate of 0 means no limit. There is then no rate to lower, so a fixed pause yields to the users.
	if rate == 0 && load > pace.BusyLoad {
		wait = busyPause
	}
	return wait
}

// requestBandwidth asks the master's node whether the job may fetch the piece now. A retry keeps the request number, so
// that the bytes are granted only once.
func (d *Disk) requestBandwidth(ctx *runtime.Context, s *settling) {
	ctx.Request(ctx.Runtime().PeerAt(s.replyTo.GetAddress(), d.cfg.RepairPath), &messages.AskBandwidth{
		Header: &messages.Header{Request: s.requestID}, Job: s.req.Job, Bytes: s.pieceBytes, Volume: s.req.Volume,
		Disk: d.cfg.ID, CopiedBytes: s.nextOffset(),
	})
	ctx.After(grantTimeout.Get(ctx), settleDue{s.req.Volume, s.requestID})
}

// onBandwidthSilent handles the timeout of a request for bandwidth. It asks again, and in the end fails the order.
func (d *Disk) onBandwidthSilent(ctx *runtime.Context, s *settling) {
	s.unanswered++
	if s.unanswered < maxUnanswered {
		d.requestBandwidth(ctx, s)
		return
	}
	d.endSettle(ctx, s, &settled{req: s.req, end: s.end, err: model.Errorf(model.CodeUnavailable, "settle volume",
		"the master of job %d does not answer; order it again", s.req.Job)})
}

// onGranted continues with the piece, or ends the settling if the master refused the bandwidth.
func (d *Disk) onGranted(ctx *runtime.Context, m *messages.BandwidthGranted) {
	// The grant is either for the running check of a scrub job, or for the settling of the volume that it names.
	if c := d.scrub.now; c != nil && c.grant.request != 0 && c.grant.request == m.Header.GetRequest() {
		d.onScrubGranted(ctx, c, m)
		return
	}
	s := d.settling[m.Volume]
	if s == nil || s.awaits != awaitGrant || s.requestID != m.Header.GetRequest() {
		return
	}
	if err := m.Error.Err("ask bandwidth"); err != nil {
		d.endSettle(ctx, s, &settled{req: s.req, end: s.end, err: err})
		return
	}
	// The master may grant less than was requested.
	if m.Bytes != 0 {
		s.pieceBytes = min(s.pieceBytes, m.Bytes)
	}
	d.takeTurn(ctx, s)
}

// takeTurn fetches the piece as soon as the load of this disk allows. The master has applied the node's full limit to
// all jobs together, but does not know what share of it clients leave.
func (d *Disk) takeTurn(ctx *runtime.Context, s *settling) {
	wait := d.incoming.take(ctx.Now(), d.settings.GetNodeBackgroundBytesPerSecond(), s.pieceBytes, d.load.foreground)
	if wait == 0 {
		d.fetchPiece(ctx, s)
		return
	}
	s.awaits = awaitTurn
	// With a new number, the pending timeout of the request for bandwidth does not end this wait.
	s.requestID = ctx.Rand()
	ctx.After(wait, settleDue{s.req.Volume, s.requestID})
}

// scrubGrant is a request for the bandwidth of a scrub job. It is also the message of its timeout.
type scrubGrant struct {
	request uint64 // 0: none is pending
	tries   int
}

// sharedRate returns the limit of the cluster if it applies to a check, or 0.
func (d *Disk) sharedRate(c *check) uint64 {
	if c.by != byJob {
		return 0
	}
	return d.settings.GetBackgroundBytesPerSecond()
}

// requestScrubGrant names no job, because each disk applies the limit of a scrub itself.
func (d *Disk) requestScrubGrant(ctx *runtime.Context, c *check) {
	c.grant.tries++
	ctx.Request(ctx.Runtime().PeerAt(c.job.master, d.cfg.RepairPath),
		&messages.AskBandwidth{Header: &messages.Header{Request: c.grant.request}, Bytes: c.paid})
	ctx.After(grantTimeout.Get(ctx), c.grant)
}

// onScrubGranted continues a check. After a refusal, the timeout repeats the request.
func (d *Disk) onScrubGranted(ctx *runtime.Context, c *check, m *messages.BandwidthGranted) {
	if m.Error == nil {
		c.grant = scrubGrant{}
		c.job.credit += int64(m.Bytes)
		d.nextStep(ctx, c)
	}
}

// onScrubGrantSilent asks again. In the end it pauses the job until the next order, so that other checks can run.
func (d *Disk) onScrubGrantSilent(ctx *runtime.Context, m scrubGrant) {
	switch c := d.scrub.now; {
	case c == nil || c.grant != m:
	case m.tries < maxUnanswered && !c.job.paused:
		d.requestScrubGrant(ctx, c)
	default:
		c.grant = scrubGrant{}
		c.job.paused = true
		d.onCheckStepped(ctx, &checkStepped{check: c})
	}
}
