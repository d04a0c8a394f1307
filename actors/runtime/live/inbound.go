package live

import (
	"context"
	"fmt"
	"strings"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// startMember starts the node as a member of protoactor's cluster, which binds the RPC address.
func (n *Node) startMember() error {
	host, port, err := splitAddress(n.config.RPC)
	if err != nil {
		return err
	}
	options := []remote.ConfigOption{
		remote.WithEndpointWriterBatchSize(batchMessages),
		remote.WithEndpointWriterQueueSize(queueMessages),
		remote.WithDialOptions(n.dialOptions()...),
		remote.WithServerOptions(n.serverOptions()...),
	}
	if n.config.Advertise != "" {
		options = append(options, remote.WithAdvertisedHost(n.config.Advertise))
	}
	if strings.Contains(host, ":") {
		host = "[" + host + "]" // protoactor joins host and port by a colon
	}
	config := remote.Configure(host, port, options...)
	// This counts attempts, not retries. The back-off of the link decides when to connect again (links.go).
	config.MaxRetryCount = 1
	started := make(chan error, 1)
	go func() { // the node does not wait for the sleep at the end of Start
		defer func() {
			if r := recover(); r != nil {
				started <- model.Errorf(model.CodeUnavailable, "start node",
					"the RPC address %s cannot be used: %s; free it or choose another",
					n.config.RPC, lastOf(fmt.Sprint(r)))
			}
		}()
		n.Start(config, func(listening *remote.Remote) {
			n.remote = listening
			started <- nil
		})
	}()
	defer close(n.started)
	return <-started
}

// lastOf returns the last part of a wrapped error's text, which is the root cause.
func lastOf(text string) string {
	if i := strings.LastIndex(text, ": "); i >= 0 {
		return text[i+2:]
	}
	return text
}

// windowBytes is the window of HTTP/2 flow control. A fixed one saves the pings that would measure it.
const windowBytes = 16 << 20

func (n *Node) serverOptions() []grpc.ServerOption {
	options := []grpc.ServerOption{
		grpc.MaxRecvMsgSize(maxFrameBytes),
		grpc.ForceServerCodecV2(newLimitedCodec()),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.MaxHeaderListSize(maxStreamHeaderBytes),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveInterval, Timeout: keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime: keepaliveInterval / 2, PermitWithoutStream: true,
		}),
		grpc.UnaryInterceptor(refuseUnary),
		grpc.InitialWindowSize(windowBytes),
		grpc.InitialConnWindowSize(2 * windowBytes),
		grpc.StreamInterceptor(n.accept),
	}
	return append(options, grpc.Creds(&demux{TransportCredentials: n.credentials(), node: n}))
}

// refuseUnary implements grpc.UnaryServerInterceptor: protoactor answers its
// two unary calls with a panic that would end the process.
func refuseUnary(context.Context, any, *grpc.UnaryServerInfo, grpc.UnaryHandler) (any, error) {
	return nil, status.Error(codes.Unimplemented, "not offered")
}

// inStream is the stream from a peer. It filters out unsafe messages.
type inStream struct {
	grpc.ServerStream
	node  *Node
	bound model.NodeID // by the peer's certificate
}

// RecvMsg implements grpc.ServerStream.
func (s *inStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	// This is checked for each batch, because the peer may be removed from the cluster while the stream lasts.
	if err := s.node.checkMember(s.bound); err != nil {
		return err
	}
	if message, ok := m.(*remote.RemoteMessage); ok {
		s.node.screen(message.GetMessageBatch())
		return s.node.checkBatch(s.bound, message.GetMessageBatch())
	}
	return nil
}

const (
	envelopeType   = "tiercel.v1.Envelope"
	watchType      = "actor.Watch"
	terminatedType = "actor.Terminated"
)

// screen removes from a batch everything but envelopes and watches addressed to our actors. Without it, a peer could
// crash protoactor (with an unknown type, an index out of range or a message to its guardian), stop any actor, or relay
// messages to other nodes. Messages that claim this node as their sender are removed too.
func (n *Node) screen(b *remote.MessageBatch) {
	if b == nil {
		return
	}
	for _, target := range b.Targets {
		// Protoactor would forward a message whose target has another address.
		target.Address = n.system.Address()
	}
	for _, sender := range b.Senders {
		// This detects a peer that reaches this node while this node cannot connect to it (oneway.go).
		n.noteInbound(sender.GetAddress())
	}
	kept := b.Envelopes[:0]
	for _, e := range b.Envelopes {
		deliver, err := n.screenOne(b, e)
		if err != nil {
			n.countDrop(&n.counters.RefusedFrames, "", err.Error())
			continue
		}
		if deliver {
			kept = append(kept, e)
		}
	}
	b.Envelopes = kept
}

// screenOne reports whether protoactor shall deliver e; an error says why it is refused.
func (n *Node) screenOne(b *remote.MessageBatch, e *remote.MessageEnvelope) (deliver bool, err error) {
	within := func(i int32, length int) bool { return i >= 0 && int(i) < length }
	// Senders are numbered from 1, and 0 means none. Serializer 0 is protobuf.
	if !within(e.TypeId, len(b.TypeNames)) || !within(e.Target, len(b.Targets)) ||
		!within(e.Sender, len(b.Senders)+1) || e.SerializerId != 0 {
		return false, fmt.Errorf("malformed frame")
	}
	if e.Sender > 0 && b.Senders[e.Sender-1].GetAddress() == n.system.Address() {
		return false, fmt.Errorf("message in the name of this node")
	}
	// Actors use none of protoactor's headers, so those of a peer are discarded.
	e.MessageHeader = nil
	target := b.Targets[e.Target].Id
	if infrastructure(target) {
		return false, fmt.Errorf("message to %s", target)
	}
	switch name := b.TypeNames[e.TypeId]; name {
	case envelopeType: // protoactor decodes it without limits
		_, err := frameLimits.Measure(e.MessageData, (*messages.Envelope)(nil))
		return err == nil, err
	case watchType:
		var m actor.Watch
		if err := frameLimits.Decode(e.MessageData, &m); err != nil || m.Watcher == nil {
			return false, fmt.Errorf("malformed watch")
		}
		return true, nil
	case terminatedType:
		var m actor.Terminated
		if err := frameLimits.Decode(e.MessageData, &m); err != nil || m.Who == nil {
			return false, fmt.Errorf("malformed end of watch")
		}
		// This node keeps its own table of watches (watch.go), so protoactor does not get the message.
		n.watchAnswered(target, &m)
		return false, nil
	default:
		return false, fmt.Errorf("frame of type %q", name)
	}
}

// infrastructure reports whether a path is one of protoactor's own.
func infrastructure(path string) bool {
	first, _, _ := strings.Cut(path, "/")
	switch first {
	case "activator", "EndpointSupervisor", "eventstream", "deadletter", "gossip":
		return true
	}
	return strings.HasPrefix(first, "guardian$") || strings.HasPrefix(first, "$") || strings.HasPrefix(first, "Remote$")
}
