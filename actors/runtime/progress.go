package runtime

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/messages"
)

// Transfer is the state of the bulk messages to one peer.
type Transfer struct {
	Address     string
	SentBytes   uint64        // since the node started
	QueuedBytes uint64        // not yet sent
	Oldest      time.Duration // age of the oldest undelivered message
	Backlogged  time.Duration // total time in which messages waited for the link
}

const (
	// ProgressEvery is the longest interval at which a worker reports the progress of a request.
	ProgressEvery = 250 * time.Millisecond
	// LeastProgressTimeout is the minimum of a timeout that such reports restart. A shorter one could expire before the
	// first report, and a slow request would fail on every attempt.
	LeastProgressTimeout = ProgressEvery * 6 / 5
)

// Progress tells an actor that its requests, by Header.request, are still advancing here. An actor may hold a request
// for as long as it calls Progress, so it must detect by itself when the request is stuck.
func (c *Context) Progress(to *actor.PID, requests ...uint64) {
	m := &messages.Progress{Requests: requests}
	c.Send(to, m)
	if to != nil && to.Address != c.Self().Address {
		c.SendBulk(to, m) // on a congested link, either connection may pause for a retransmission
	}
}

// Cancel stops the transfer of a request of this actor, and of its reply. Either may still arrive.
func (c *Context) Cancel(to *actor.PID, request uint64) {
	if to != nil && to.Address != c.Self().Address {
		c.shell.host.CancelBulk(to, c.Self(), request)
	}
}

// Requesters collects requests for one Progress to each requester. The zero value is empty.
type Requesters struct {
	actors   []*actor.PID
	requests [][]uint64
}

// Add adds a request, unless it has no sender or equals the one that was last added for that sender.
func (r *Requesters) Add(from *actor.PID, request uint64) {
	if from == nil {
		return
	}
	for i, known := range r.actors {
		if ids := r.requests[i]; known.Equal(from) {
			if ids[len(ids)-1] != request {
				r.requests[i] = append(ids, request)
			}
			return
		}
	}
	r.actors = append(r.actors, from)
	r.requests = append(r.requests, []uint64{request})
}

// Progress calls Context.Progress for each requester.
func (r *Requesters) Progress(ctx *Context) {
	for i, to := range r.actors {
		ctx.Progress(to, r.requests[i]...)
	}
}

// Timeout is a timer that progress restarts. The zero value is stopped.
type Timeout struct {
	timer Timer
	after time.Duration
	msg   any
}

// Start delivers msg once d passes without Restart. It replaces the previous timeout.
func (t *Timeout) Start(ctx *Context, d time.Duration, msg any) {
	t.Stop()
	*t = Timeout{ctx.After(d, msg), d, msg}
}

// Restart begins the time again, unless the timeout is stopped.
func (t *Timeout) Restart(ctx *Context) {
	if t.timer != nil {
		t.Start(ctx, t.after, t.msg)
	}
}

// Stop cancels the timeout.
func (t *Timeout) Stop() {
	if t.timer != nil {
		t.timer.Stop()
		t.timer = nil
	}
}
