package live

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/bulk"
	"tiercel/internal/tlsbatch"
	"tiercel/messages"
)

// A bulk lane has its own connection, so that content never delays heartbeats and log messages. It uses the same port
// as control messages, with the same TLS settings.
//
// Frames that are being written or are in the socket can be neither overtaken nor cancelled, so both are limited.
const (
	bulkWriteBytes  = 3 * bulk.FrameBytes
	bulkWriteFrames = 256
	bulkUnsentBytes = 128 << 10
)

var errStalled = errors.New("the connection has stalled")

// bulkLane writes the frames of one lane to its connection.
type bulkLane struct {
	*bulkPeer
	on    bulk.Lane
	wake  chan struct{}
	back  chan struct{}           // signals that the peer is back, which ends a back-off
	sever context.CancelCauseFunc // ends the connection; guarded by mu
	up    atomic.Bool             // there is a connection, as far as is known

	frames []*messages.BulkFrame // of the next write
	spent  []runtime.Payload     // memory that is free after it
}

// run sends frames until the node stops, and reconnects after a failure.
func (l *bulkLane) run(ctx context.Context) {
	backoff := firstRetry
	for ctx.Err() == nil {
		began := time.Now()
		err := l.connected(ctx)
		if ctx.Err() != nil {
			return
		}
		l.mu.Lock()
		lost := l.sender.Reset(l.on)
		l.mu.Unlock()
		for range lost {
			l.node.countDrop(&l.node.counters.UnreachablePeers, l.address,
				"its bulk connection broke: "+err.Error())
		}
		l.up.Store(false)
		// Only failures in quick succession increase the back-off.
		if time.Since(began) > longestRetry {
			backoff = firstRetry
		}
		l.node.bulks.paused.Add(1)
		select {
		case <-time.After(backoff):
			backoff = min(2*backoff, longestRetry)
		case <-l.back:
			backoff = firstRetry
			// If only this direction is broken, each message from the peer ends the back-off. So keep a minimum
			// interval between two attempts.
			time.Sleep(max(0, firstRetry-time.Since(began)))
		case <-ctx.Done():
		}
		l.node.bulks.paused.Add(-1)
	}
}

// connected waits for a frame, opens a connection, and sends frames until it fails.
func (l *bulkLane) connected(ctx context.Context) error {
	if !l.next(ctx) {
		return ctx.Err()
	}
	var reader sync.WaitGroup
	defer reader.Wait() // an acknowledgement must not reach the next connection
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// From here on, the sender's tick can end a stalled attempt or connection.
	l.update(func() { l.sever = cancel })
	w, err := l.dial(ctx)
	if err != nil {
		// If the lane was severed, err only says that the attempt was cancelled.
		return cmp.Or(context.Cause(ctx), err)
	}
	l.up.Store(true)
	reader.Go(func() { cancel(l.readAcks(w)) })
	for {
		if err = w.writeFrames(l.frames); err != nil || !l.next(ctx) {
			return cmp.Or(context.Cause(ctx), err)
		}
	}
}

// dial opens a connection, which ends with ctx. The name is looked up each time, as for control messages.
func (l *bulkLane) dial(ctx context.Context) (*wire, error) {
	dialer := net.Dialer{Timeout: connectTimeout, Control: limitUnsent, KeepAliveConfig: net.KeepAliveConfig{
		Enable: true, Idle: keepaliveInterval, Interval: time.Second, Count: int(keepaliveTimeout / time.Second),
	}}
	raw, err := dialer.DialContext(ctx, "tcp", l.address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = raw.Close() }) // it is not used any more
	below := raw
	if l.node.config.TLS != nil {
		below = tlsBuffers.Wrap(raw)
	}
	conn, _, err := l.node.credentials().ClientHandshake(ctx, l.address, below)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // ends its rechecks
	w := newWire(conn)
	w.records, _ = below.(*tlsbatch.Conn)
	_, err = w.greet(l.node.Address())
	return w, err
}

// readAcks handles acknowledgements until the connection ends.
func (l *bulkLane) readAcks(w *wire) error {
	for {
		var ack messages.BulkAck
		if _, err := w.read(&ack); err != nil {
			return err
		}
		l.mu.Lock()
		progressed := l.sender.Acknowledged(l.on, &ack)
		l.mu.Unlock()
		bulk.Notify(l.node.system, progressed)
	}
}

// next ends the previous write, and waits for the frames of the next one. It returns false when ctx ends.
func (l *bulkLane) next(ctx context.Context) bool {
	// These buffers belong to messages whose last frames were in the previous write, so nothing reads them any more.
	for _, memory := range l.spent {
		memory.Release()
	}
	clear(l.frames)
	for l.frames = l.frames[:0]; !l.take(); {
		select {
		case <-l.wake:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// take collects the frames of one write, and reports whether there are any. A frame without an Envelope is a ping.
func (l *bulkLane) take() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for bytes := 0; bytes < bulkWriteBytes && len(l.frames) < bulkWriteFrames; {
		f := l.sender.Next(l.on)
		if f == nil {
			break
		}
		if l.frames = append(l.frames, f); f.Envelope != nil {
			bytes += f.Envelope.PayloadBytes()
		}
	}
	l.spent = l.sender.TakeSpent(l.on)
	return len(l.frames) > 0
}
