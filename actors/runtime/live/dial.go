package live

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"

	"tiercel/cluster/model"
)

func (n *Node) credentials() credentials.TransportCredentials {
	if n.config.TLS != nil {
		return currentTLS{n.config.TLS, n}
	}
	return insecure.NewCredentials()
}

// dialOptions returns the options of protoactor's connections to peers.
func (n *Node) dialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithTransportCredentials(n.credentials()), grpc.WithStreamInterceptor(n.dial),
		grpc.WithResolvers(pinned{}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveInterval, Timeout: keepaliveTimeout}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{
				BaseDelay: firstRetry, Multiplier: 2, Jitter: 0.2, MaxDelay: longestRetry,
			},
			MinConnectTimeout: connectTimeout,
		}),
		// Messages flow only towards the server. It sends back nothing but protoactor's small connection messages.
		grpc.WithDefaultCallOptions(grpc.MaxCallSendMsgSize(maxFrameBytes), grpc.MaxCallRecvMsgSize(frameOverhead)),
	}
}

// dial implements grpc.StreamClientInterceptor. Protoactor sleeps for two seconds in the writer when a connection
// fails, waits for ever for a peer that accepts and sends nothing, and does not notice a stream that ends cleanly. dial
// therefore presents each of these failures as a connection that was established and then lost.
func (n *Node) dial(
	ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, streamer grpc.Streamer,
	opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	l := n.link(cc.Target())
	ctx, cancel := context.WithCancel(ctx)
	l.connecting(cancel)
	s := &outStream{node: n, link: l, ctx: ctx, cancel: cancel, watchdog: time.AfterFunc(connectTimeout, cancel)}
	// The node has halted or is stopping, so the attempt fails immediately. Stop may have severed the links before this
	// one had its cancel function.
	if n.silent.Load() {
		cancel()
	}
	s.stream, s.broken = streamer(withFormat(ctx), desc, cc, method, opts...)
	return s, nil
}

// outStream is the stream to a peer. One goroutine receives and another sends.
type outStream struct {
	node     *Node
	link     *link
	ctx      context.Context
	cancel   context.CancelFunc
	watchdog *time.Timer
	stream   grpc.ClientStream // nil when broken from the start
	broken   error             // written before the writer's goroutine starts the reader's
	greeted  bool
}

// RecvMsg implements grpc.ClientStream. The first call is protoactor's wait for the ConnectResponse, and always
// succeeds. The later calls come from the goroutine that watches the connection, and report any failure.
func (s *outStream) RecvMsg(m any) error {
	if !s.greeted {
		s.greeted = true
		s.greet(m)
		return nil
	}
	err := s.broken
	if err == nil {
		if err = s.stream.RecvMsg(m); err == nil {
			return nil
		}
	}
	// After io.EOF, protoactor would keep using the dead connection.
	if errors.Is(err, io.EOF) {
		err = model.Errorf(model.CodeUnavailable, "receive", "the peer %s closed the connection", s.link.address)
	}
	backoff := s.node.linkLost(s.link, err)
	if s.broken != nil {
		// Delay the error: protoactor is still setting up this connection and would open a new one.
		select {
		case <-time.After(backoff):
		case <-s.link.back:
		case <-s.ctx.Done():
		}
	}
	s.cancel()
	return err
}

// greet waits for the peer's first message. If none arrives, it gives protoactor a fake ConnectResponse.
func (s *outStream) greet(m any) {
	if s.broken == nil {
		s.broken = checkServerFormat(s.stream, s.link.address)
	}
	if s.broken == nil {
		s.broken = s.stream.RecvMsg(m)
	}
	// The watchdog may have cancelled the stream just after the response arrived.
	if s.broken == nil && !s.watchdog.Stop() {
		s.broken = context.DeadlineExceeded
	}
	if s.broken == nil {
		s.node.linkUp(s.link)
		return
	}
	// If the watchdog has fired, the error may only say that the stream was cancelled.
	if !s.watchdog.Stop() {
		s.broken = model.Errorf(model.CodeUnavailable, "connect",
			"nothing answered within %s (%w)", connectTimeout, s.broken)
	}
	if message, ok := m.(*remote.RemoteMessage); ok {
		message.MessageType = &remote.RemoteMessage_ConnectResponse{ConnectResponse: &remote.ConnectResponse{}}
	}
}

// SendMsg implements grpc.ClientStream.
func (s *outStream) SendMsg(m any) error {
	if message, ok := m.(*remote.RemoteMessage); ok {
		size := 0
		for _, e := range message.GetMessageBatch().GetEnvelopes() {
			size += len(e.GetMessageData())
		}
		// The bytes leave the link's queue whether they are sent or lost.
		defer s.link.written(size)
	}
	switch {
	case s.broken != nil:
		return nil // lost, as a network loses it
	// This is protoactor's ConnectRequest. An error returned here would cause the sleep that dial avoids.
	case !s.greeted:
		if err := s.stream.SendMsg(m); !errors.Is(err, io.EOF) { // after io.EOF, only receiving returns the cause
			s.broken = err // RecvMsg reports it
		}
		return nil
	}
	return s.stream.SendMsg(m)
}

// CloseSend implements grpc.ClientStream.
func (s *outStream) CloseSend() error {
	if s.stream == nil {
		return nil
	}
	return s.stream.CloseSend()
}

// Header implements grpc.ClientStream.
func (s *outStream) Header() (metadata.MD, error) { return nil, s.broken }

// Trailer implements grpc.ClientStream.
func (s *outStream) Trailer() metadata.MD { return nil }

// Context implements grpc.ClientStream.
func (s *outStream) Context() context.Context { return s.ctx }
