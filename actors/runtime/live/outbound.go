package live

import (
	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
)

// outbound is the local end of every actor of another node.
type outbound struct{ node *Node }

var _ actor.Process = (*outbound)(nil)

// resolve implements actor.AddressResolver: every address but our own is over
// the network.
func (n *Node) resolve(*actor.PID) (actor.Process, bool) { return &outbound{n}, true }

// SendUserMessage implements actor.Process. It never blocks.
func (o *outbound) SendUserMessage(pid *actor.PID, message any) {
	n := o.node
	_, msg, sender := actor.UnwrapEnvelope(message)
	// linkLost resets the count of queued bytes. If that happens before reserve, the bytes of a message that is never
	// written would stay counted, so the number of losses is compared afterwards.
	lost := n.link(pid.Address).lost.Load()
	l := n.reach(pid)
	if l == nil {
		return
	}
	envelope, err := runtime.Seal(n, msg)
	if err != nil {
		runtime.Refuse(n, pid, err)
		return
	}
	// The mark identifies the intended node, so that another node that now has its address drops the message.
	envelope.To = runtime.MarkOf(pid)
	size := proto.Size(envelope)
	if !l.reserve(size, n.queueLimit) {
		n.countDrop(&n.counters.LinkOverflows, pid.Address, "it does not keep up")
		return
	}
	n.remote.SendMessage(pid, nil, envelope, sender, protobufSerializer)
	if l.lost.Load() != lost {
		l.written(size) // the connection was lost meanwhile, and the message with it
	}
}

// protobufSerializer is a placeholder: remote always uses protobuf.
const protobufSerializer = -1

// SendSystemMessage implements actor.Process. Only death-watch crosses a network.
func (o *outbound) SendSystemMessage(pid *actor.PID, message any) {
	n := o.node
	switch m := message.(type) {
	case *actor.Watch:
		n.watch(pid, m.Watcher)
	case *actor.Terminated:
		if n.reach(pid) != nil {
			n.remote.SendMessage(pid, nil, &actor.Terminated{Who: m.Who, Why: m.Why}, nil, protobufSerializer)
		}
	default:
		o.Stop(pid)
	}
}

// Stop implements actor.Process: an actor of another node cannot be stopped.
func (o *outbound) Stop(pid *actor.PID) {
	o.node.countDrop(&o.node.counters.RefusedFrames, pid.GetAddress(), "only the node itself stops its actors")
}

// reach returns the link to the node of pid, or nil if nothing can be sent to it now.
func (n *Node) reach(pid *actor.PID) *link {
	if n.remote == nil || pid.Address == "" {
		n.countDrop(&n.counters.UnreachablePeers, pid.Address, "no network or no address")
		return nil
	}
	// The node has halted or is closing its network. Its messages are dropped without being counted.
	if n.silent.Load() {
		return nil
	}
	l := n.link(pid.Address)
	// The link is in its back-off after a failure. A send would start a new connection immediately.
	if !l.usable() {
		n.countDrop(&n.counters.UnreachablePeers, pid.Address, "no connection")
		return nil
	}
	return l
}
