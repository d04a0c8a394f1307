package live

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// recheckEvery is how often the peer of a TLS connection is verified again.
const recheckEvery = time.Second

// codeRemoved ends the stream of a removed node. No other error has this code.
const codeRemoved = codes.PermissionDenied

// Exclude ends the connections of a node that was removed, and rejects its new ones. That node then halts.
func (n *Node) Exclude(node model.NodeID) {
	n.excludes.Store(true)
	if _, known := n.excluded.LoadOrStore(node, nil); !known {
		n.log.Info("rejecting connections of a removed node", slog.String("peer", string(node)))
	}
}

// checkMember rejects a removed node. The error includes the generation, because no message can tell that node of a
// takeover.
func (n *Node) checkMember(node model.NodeID) error {
	if _, removed := n.excluded.Load(node); !removed {
		return nil
	}
	rejection, err := status.New(codeRemoved, "the node was removed from the cluster").WithDetails(n.generation())
	if err != nil {
		return err
	}
	return rejection.Err()
}

func (n *Node) generation() *messages.Superseded {
	if n.config.Fence == nil {
		return &messages.Superseded{}
	}
	return n.config.Fence.Generation()
}

// haltIfRemoved halts this node if a verified peer has rejected it as removed. A peer of another cluster or of an older
// generation is ignored: the removal is not part of this node's history.
func (n *Node) haltIfRemoved(cause error) {
	rejection := status.Convert(cause)
	// Without TLS, any host could halt this node with such an error.
	if n.config.TLS == nil || rejection.Code() != codeRemoved || len(rejection.Details()) != 1 {
		return
	}
	own := n.generation()
	peer, ok := rejection.Details()[0].(*messages.Superseded)
	// A node that has not joined yet has no cluster or generation to compare, and accepts the rejection.
	member := own.ClusterId != ""
	if !ok || (member && (peer.ClusterId != own.ClusterId || peer.Generation < own.Generation)) {
		return
	}
	if n.closing.Swap(true) { // no request is served while the fence is written
		return
	}
	// Halt never returns, and the caller still has to handle the lost connection.
	go func() {
		var reason error = model.NodeRemoved(model.CodeConflict, "connect to a peer", n.config.Node)
		// The cluster has continued without this node's log. That is recorded, so that the node cannot start with it
		// again.
		if member && peer.Generation > own.Generation {
			reason = cmp.Or(n.config.Fence.Supersede(peer), reason)
		}
		n.Halt(reason)
	}()
}

// boundTo returns the node to which the certificate of a peer is bound, or "".
func (n *Node) boundTo(info credentials.AuthInfo) model.NodeID {
	secured, ok := info.(credentials.TLSInfo)
	if !ok || n.config.NodeOf == nil {
		return ""
	}
	return n.config.NodeOf(secured.State.PeerCertificates[0])
}

// checkBatch applies checkOrigin to a batch that has passed screen.
func (n *Node) checkBatch(bound model.NodeID, b *remote.MessageBatch) error {
	// No check can fail then, so the envelopes need not be decoded twice.
	if bound == "" && !n.excludes.Load() {
		return nil
	}
	for _, sent := range b.GetEnvelopes() {
		if b.TypeNames[sent.TypeId] != envelopeType {
			continue
		}
		var e messages.Envelope
		if err := frameLimits.Decode(sent.MessageData, &e); err != nil {
			return err
		}
		if err := n.checkOrigin(bound, &e); err != nil {
			return err
		}
	}
	return nil
}

// checkOrigin rejects a message of a removed node, and one that names another sender than the peer's certificate.
func (n *Node) checkOrigin(bound model.NodeID, e *messages.Envelope) error {
	// Some messages name a node in their content, too. Without the second check, a peer could join or send heartbeats
	// as another node under its own origin.
	if bound != "" && (e.GetOrigin() != string(bound) || claimedBy(e) != string(bound)) {
		why := fmt.Sprintf("the certificate of %s was used for another node", bound)
		n.countDrop(&n.counters.RefusedFrames, "", why)
		return status.Error(codes.Unauthenticated, why)
	}
	return n.checkMember(model.NodeID(e.GetOrigin()))
}

// claimedBy returns the node that joins, sends a heartbeat or calls a service; for other messages, their origin.
func claimedBy(e *messages.Envelope) string {
	switch e.Type {
	case "tiercel.v1.Greet":
		return decoded(e, &messages.Greet{}).GetNode()
	case "tiercel.v1.Heartbeat":
		return decoded(e, &messages.Heartbeat{}).GetNode()
	case "tiercel.v1.CallNode":
		return decoded(e, &messages.CallNode{}).GetHeader().GetOrigin()
	}
	return e.Origin
}

// decoded returns the message of an envelope, or nil if it is malformed.
func decoded[M proto.Message](e *messages.Envelope, m M) (none M) {
	if messages.UnmarshalShared(e.Joined(), m) != nil {
		return none
	}
	return m
}

// recheckedConn is a TLS connection that ends when its peer is no longer trusted.
type recheckedConn struct {
	net.Conn
	stop func()
}

// Close implements net.Conn.
func (c *recheckedConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

// rechecked closes raw when the peer of conn is removed, or fails the VerifyConnection of the current TLS config.
func (n *Node) rechecked(raw, conn net.Conn, info credentials.AuthInfo) net.Conn {
	closed := make(chan struct{})
	bound := n.boundTo(info)
	state := info.(credentials.TLSInfo).State
	go func() {
		var err error
		for err == nil {
			select {
			case <-closed:
				return
			case <-time.After(recheckEvery):
				err = n.recheck(bound, state)
			}
		}
		n.log.Warn("connection closed: the peer is no longer trusted",
			slog.String("address", raw.RemoteAddr().String()), slog.Any("error", err))
		_ = raw.Close() // it may have ended already
	}()
	return &recheckedConn{conn, sync.OnceFunc(func() { close(closed) })}
}

func (n *Node) recheck(bound model.NodeID, state tls.ConnectionState) error {
	if verify := n.config.TLS().VerifyConnection; verify != nil {
		if err := verify(state); err != nil {
			return err
		}
	}
	return n.checkMember(bound)
}
