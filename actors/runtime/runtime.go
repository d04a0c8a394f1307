package runtime

import (
	"errors"
	"log/slog"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/cluster/model"
	"tiercel/store/vfs"
)

// ErrStartAgain is wrapped in the reason of a Halt to request an immediate restart of the node.
var ErrStartAgain = errors.New("start again")

// Actor is what every actor package implements: one thin Receive that hands
// each message to an onX method. It never blocks, never starts a goroutine and
// never asks the wall clock; Context has a deterministic way for each.
//
// msg is a protobuf message, one of protoactor's life-cycle messages
// (*actor.Started, *actor.Stopping, *actor.Stopped, *actor.Restarting,
// *actor.Terminated), a timer's message, or the result of an Offload.
// Timers and Offload results of an earlier incarnation of the same actor are
// dropped before they get here.
type Actor interface {
	Receive(ctx *Context, msg any)
}

// Producer makes a fresh actor: once when spawned and again at every restart,
// so no state may be shared between two calls.
type Producer func() Actor

// Runtime is the seam: everything that differs between a live node and a
// simulated one. One Runtime is one incarnation of one node.
type Runtime interface {
	// Node is the durable identity; Incarnation grows with every start of it.
	Node() model.NodeID
	Incarnation() uint64
	// Now is a clock for measuring: the difference of two readings is the time between them.
	Now() time.Time
	// WallClock is the machine's date and time, which may be wrong and may jump.
	WallClock() time.Time
	// FS is the node's data directory; all paths are relative to it.
	FS() vfs.FS
	// DiskProgress says when the disk under FS last completed work, by the clock of Now. It never blocks. An actor
	// polls it while an operation is pending.
	DiskProgress() vfs.Progress
	// Device returns a new device, with an empty queue, for a directory of the host.
	Device(path string) Device
	Log() *slog.Logger
	// SpawnRoot starts a supervised top-level actor. When its restarts are
	// exhausted the node halts.
	SpawnRoot(name string, p Producer) (*actor.PID, error)
	// Local is the PID of an actor of this node by its path ("worker/volume/17").
	Local(path string) *actor.PID
	// Peer is the same on another node. Sending to an unknown or dead node loses the message, as a network does. So
	// does sending to a node that has moved: the new owner of the address drops the message.
	Peer(node model.NodeID, path string) *actor.PID
	// Address is where other nodes reach this one: host:port, or any string in the simulator.
	Address() string
	// SetPeer records a node's address. It ignores a place that is older than the known one, so any actor may call it.
	SetPeer(node model.NodeID, place Place)
	// Master is Peer for the node that SetMaster has named last.
	Master(path string) *actor.PID
	// SetMaster records the node that has announced itself as the leader of the log.
	SetMaster(node model.NodeID)
	// Tree lists the running actors.
	Tree() *Tree
	// PeerAt returns the PID of an actor on the node at address, whichever node that is. A node uses it to join, or to
	// find peers that have moved.
	PeerAt(address, path string) *actor.PID
	// Resolve returns an address for PeerAt for each other node behind a DNS name, or else the address itself. It never
	// blocks: it returns the previous result and starts another lookup.
	Resolve(address string) []string
	// Transfers returns the state of the bulk transport to each peer, in a stable order.
	Transfers() []Transfer
	// Traffic returns the bytes that all processes of the host have received and sent, or zeros if that is not known.
	Traffic() (in, out uint64)
	// Halt ends the node when it cannot continue safely (a failed fsync of the log, for instance). Live: logs the
	// reason and ends the process with status 1. Simulated: the node crashes.
	Halt(reason error)
}

// Timer is a pending After. Stop is idempotent; a stopped timer's message is
// never delivered, even if it had already fired into the mailbox.
type Timer interface{ Stop() }
