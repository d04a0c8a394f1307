package live

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"tiercel/actors/runtime/bulk"
	"tiercel/messages"
)

// A bulk lane is a gRPC stream on its own connection, so that content never delays heartbeats and log messages. It uses
// the same port as control messages, with the same TLS settings and limits.
const (
	bulkMethod = "/tiercel.v1.Bulk/Carry"
	// addressHeader has the address of the node that opens a lane.
	addressHeader = "tiercel-address"
	// bulkWindowBytes is the window of HTTP/2 flow control. It fills 5 Gbit/s at a round trip of 20 ms.
	bulkWindowBytes = 16 << 20
	// bulkUnsentBytes limits gRPC's write buffer, and the unsent bytes in the socket. Frames in these buffers can be
	// neither overtaken nor cancelled.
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
				"its bulk connection broke: "+status.Convert(err).Message())
		}
		l.up.Store(false)
		if time.Since(began) > longestRetry {
			backoff = firstRetry
		}
		l.node.bulks.paused.Add(1)
		select {
		case <-time.After(backoff):
			backoff = min(2*backoff, longestRetry)
		case <-l.back:
			backoff = firstRetry
			time.Sleep(max(0, firstRetry-time.Since(began)))
		case <-ctx.Done():
		}
		l.node.bulks.paused.Add(-1)
	}
}

// connected waits for a frame, opens a connection, and sends frames until it fails.
func (l *bulkLane) connected(ctx context.Context) error {
	f := l.next(ctx)
	if f == nil {
		return ctx.Err()
	}
	// The name is looked up for each connection, as for control messages. gRPC's own resolver also waits for TXT
	// records.
	conn, err := grpc.NewClient("passthrough:///"+l.address, append(l.node.plainDialOptions(),
		grpc.WithContextDialer(dialBulk), grpc.WithWriteBufferSize(bulkUnsentBytes),
		grpc.WithInitialWindowSize(bulkWindowBytes))...)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // it is not used any more
	var reader sync.WaitGroup
	defer reader.Wait() // an acknowledgement must not reach the next connection
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	l.update(func() { l.sever = cancel })
	stream, err := conn.NewStream(metadata.AppendToOutgoingContext(withFormat(ctx), addressHeader, l.node.Address()),
		&grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, bulkMethod, grpc.ForceCodecV2(newBulkCodec()))
	if err != nil {
		return err
	}
	if err := checkServerFormat(stream, l.address); err != nil {
		return err
	}
	l.up.Store(true)
	reader.Go(func() { cancel(l.readAcks(stream)) })
	for ; f != nil; f = l.next(ctx) {
		if err = stream.SendMsg(f); err != nil {
			break
		}
	}
	return cmp.Or(context.Cause(ctx), err)
}

func dialBulk(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{Control: limitUnsent}).DialContext(ctx, "tcp", address)
}

// readAcks handles acknowledgements until the stream ends.
func (l *bulkLane) readAcks(stream grpc.ClientStream) error {
	for {
		var ack messages.BulkAck
		if err := stream.RecvMsg(&ack); err != nil {
			return err
		}
		l.mu.Lock()
		progressed := l.sender.Acknowledged(l.on, &ack)
		l.mu.Unlock()
		bulk.Notify(l.node.system, progressed)
	}
}

// next waits for a frame. It returns nil when ctx ends.
func (l *bulkLane) next(ctx context.Context) *messages.BulkFrame {
	for {
		l.mu.Lock()
		f := l.sender.Next(l.on)
		l.mu.Unlock()
		if f != nil {
			return f
		}
		select {
		case <-l.wake:
		case <-ctx.Done():
			return nil
		}
	}
}
