package live

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"tiercel/cluster/model"
)

// formatHeader carries the range of model.PeerFormat in both directions of every stream. Each end checks the other's
// before any message of an actor passes.
const formatHeader = "tiercel-format"

func ownFormat() metadata.MD { return metadata.Pairs(formatHeader, model.PeerFormat.Range()) }

// withFormat returns the context for a stream to a peer.
func withFormat(ctx context.Context) context.Context {
	return metadata.NewOutgoingContext(ctx, ownFormat())
}

func checkFormat(who string, header metadata.MD) error {
	return model.PeerFormat.CheckRange("connect to a peer", who, strings.Join(header[formatHeader], ","))
}

// checkServerFormat waits for the peer's header, and returns an error if the two share no version.
func checkServerFormat(stream grpc.ClientStream, address string) error {
	header, err := stream.Header()
	if header == nil { // the stream has ended, and its next call returns the cause
		return err
	}
	return checkFormat("the node at "+address, header)
}

// accept implements grpc.StreamServerInterceptor. It rejects a peer without a shared version, and screens the rest.
func (n *Node) accept(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	// The header goes out before the check, so that a rejected peer can report the mismatch, too.
	if err := stream.SendHeader(ownFormat()); err != nil {
		return err
	}
	from, _ := peer.FromContext(stream.Context())
	header, _ := metadata.FromIncomingContext(stream.Context())
	if err := checkFormat("the connecting node", header); err != nil {
		n.countDrop(&n.counters.RefusedFrames, from.Addr.String(), err.Error())
		host, _, _ := net.SplitHostPort(from.Addr.String())
		n.mismatches.inbound.Store(newMismatch(checkFormat("a node that connects from "+host, header)))
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	<-n.started // a peer's watch would be answered through n.remote
	return handler(srv, &inStream{stream, n, n.boundTo(from.AuthInfo)})
}

// mismatchFor is how long a mismatch of formats is reported. A peer that still has it retries much sooner.
const mismatchFor = time.Minute

// formatMismatches has the newest mismatch in each direction. Any host can cause one, so no more are kept.
type formatMismatches struct {
	inbound, outbound atomic.Pointer[formatMismatch]
}

type formatMismatch struct {
	text string
	at   time.Time
}

func newMismatch(cause error) *formatMismatch {
	text := cause.Error()
	if e, ok := errors.AsType[*model.Error](cause); ok {
		text = e.Message
	}
	return &formatMismatch{text, time.Now()}
}

// FormatMismatches returns a notice for each direction in which a connection has recently failed because the peer's
// program shares no format with this one.
func (n *Node) FormatMismatches() (notices []string) {
	for _, m := range []*formatMismatch{n.mismatches.outbound.Load(), n.mismatches.inbound.Load()} {
		if m != nil && time.Since(m.at) < mismatchFor {
			notices = append(notices, m.text)
		}
	}
	return notices
}
