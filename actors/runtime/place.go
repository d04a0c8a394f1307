package runtime

import (
	"hash/fnv"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/cluster/model"
)

// Place is a node's address, with the incarnation that used it. The address may change with each start.
type Place struct {
	Address     string
	Incarnation uint64 // 0: unknown, so any other place is newer
}

// Replaces reports whether p is newer than the known place of the same node.
func (p Place) Replaces(known Place) bool {
	return p.Address != "" && p.Incarnation >= known.Incarnation && p != known
}

// PeerPID returns the PID of an actor on the given node at address. The PID carries the node's mark, so that another
// node that has taken over the address drops the message.
func PeerPID(node model.NodeID, address, path string) *actor.PID {
	return &actor.PID{Address: address, Id: path, RequestId: mark(node)}
}

// MarkOf returns the mark that PeerPID put into a PID. It is 0 for a PID from PeerAt and for the sender of a request.
func MarkOf(pid *actor.PID) uint32 { return pid.GetRequestId() }

// mark returns a nonzero 32-bit hash of a node id. It is stored in PID.RequestId, which protoactor does not use between
// nodes.
func mark(node model.NodeID) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(node)) // never fails
	return max(1, h.Sum32())
}

// SameActor reports whether two PIDs name the same actor at the same address, whether or
// not they carry a mark.
func SameActor(a, b *actor.PID) bool {
	return a.GetAddress() == b.GetAddress() && a.GetId() == b.GetId()
}
