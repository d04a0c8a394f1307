package tiercel

import (
	"context"
	"net"
	"sync"
	"time"
)

// answerGrace is how long a failed write waits for the server's answer.
const answerGrace = 2 * time.Second

// conn delays a write error until the server's answer has been read. A server that refuses an upload says why and
// closes, without reading the rest of the body; net/http reports whichever it sees first, and "broken pipe" would hide
// the real reason.
//
//	write fails ──▶ answer read, or the other side is found closed ──▶ net/http closes ──▶ the failure is told
type conn struct {
	net.Conn
	closed chan struct{}
	once   sync.Once
}

func dialConn(ctx context.Context, network, address string) (net.Conn, error) {
	made, err := (&net.Dialer{Timeout: 10 * time.Second, KeepAlive: 15 * time.Second}).DialContext(ctx,
		network, address)
	if err != nil {
		return nil, err
	}
	return &conn{Conn: made, closed: make(chan struct{})}, nil
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil {
		grace := time.NewTimer(answerGrace)
		defer grace.Stop()
		select {
		case <-c.closed:
		case <-grace.C:
		}
	}
	return n, err
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// A watch cancels an attempt during which no byte has moved for limit.
//
// A transfer also stands still under backpressure, and sending it elsewhere would add to the load. So the watch of a
// transfer probes the node, and waits up to patience while the node is ready.
type watch struct {
	limit, patience time.Duration
	cancel          context.CancelCauseFunc

	mu      sync.Mutex
	timer   *time.Timer
	probe   *time.Timer // nil: the node is not probed
	movedAt time.Time   // zero while paused
}

// newWatch returns a context that ends with cause after limit without progress. stop must be called at its end.
func newWatch(ctx context.Context, limit time.Duration, cause error) (context.Context, *watch) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(limit, func() { cancel(cause) })
	return ctx, &watch{limit: limit, cancel: cancel, timer: timer, movedAt: time.Now()}
}

// watchTransfer is newWatch for one attempt of a call that carries content.
func (c *Client) watchTransfer(ctx context.Context, k *call, limit time.Duration) (context.Context, *watch) {
	ctx, k.watch = newWatch(ctx, limit, errStalled)
	k.watch.patience = c.timeout
	return ctx, k.watch
}

// probeWith sets the function that asks the node whether it is ready. w may be nil. It does nothing unless patience
// exceeds limit, because a probe could not extend the wait then. Probes begin after a quarter of limit, so that a
// response can arrive before the attempt is cancelled.
func (w *watch) probeWith(ready func() bool) {
	if w == nil || w.limit >= w.patience {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.probe != nil {
		w.probe.Stop()
	}
	w.probe = time.AfterFunc(w.limit/4, func() {
		ok := ready()
		w.mu.Lock()
		defer w.mu.Unlock()
		// The watch was paused or stopped during the probe, and its timers must stay off.
		if w.movedAt.IsZero() {
			return
		}
		if ok {
			// A ready node gets another limit, but never more than patience since the last byte moved.
			w.timer.Reset(min(w.limit, w.patience-time.Since(w.movedAt)))
		}
		w.probe.Reset(w.limit / 4)
	})
}

// moved notes that bytes have moved.
func (w *watch) moved() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.cancel == nil { // net/http may read a request's body after the attempt has ended
		return
	}
	w.movedAt = time.Now()
	w.timer.Reset(w.limit)
	if w.probe != nil {
		w.probe.Reset(w.limit / 4)
	}
}

// pause suspends the watch until bytes move again.
func (w *watch) pause() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.movedAt = time.Time{}
	w.timer.Stop()
	if w.probe != nil {
		w.probe.Stop()
	}
}

func (w *watch) stop() {
	w.mu.Lock()
	w.cancel(nil)
	w.cancel = nil
	w.mu.Unlock()
	w.pause()
}
