package runtime

import (
	"fmt"
	"runtime/debug"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
)

// Host is what live and sim implement for the Shell, beyond what actors see.
type Host interface {
	Runtime
	System() *actor.ActorSystem
	// Rand is a random number, seeded in simulation.
	Rand() uint64
	// Knob returns the value of a Knob: usual, or in simulation perhaps less, down to least.
	Knob(name string, usual, least int64) int64
	// StartTimer calls fire once after d on the node's clock; cancel prevents it if it has not started, and is
	// idempotent.
	StartTimer(d time.Duration, fire func()) (cancel func())
	// Offload runs work where it may block, then done; done may be called on any
	// goroutine.
	Offload(work func() any, done func(result any, failure *WorkPanic))
	// SendBulk sends to an actor of another node on the bulk lane; sender may be nil. It never blocks; a message that
	// does not fit into the lane's queue is lost and counted.
	SendBulk(to, sender *actor.PID, msg proto.Message)
	// CancelBulk implements Context.Cancel for a request from sender to an actor of another node.
	CancelBulk(to, sender *actor.PID, request uint64)
	// Dispatcher runs all actors.
	Dispatcher() actor.Dispatcher
	// NewMailbox makes the mailbox of one actor.
	NewMailbox() actor.Mailbox
	// Admit reports whether a message of this incarnation of a node may still be delivered. It returns false once a
	// later incarnation has been seen.
	Admit(origin model.NodeID, incarnation uint64) bool
	Counters() *Counters
	Meters() *Meters
	// Tracer returns nil while tracing is off.
	Tracer() Tracer
}

// WorkPanic is a panic in the function given to Offload, with its stack.
type WorkPanic struct {
	Value any
	Stack []byte
}

// Error renders the panic value for the log.
func (p *WorkPanic) Error() string { return fmt.Sprintf("offloaded work panicked: %v", p.Value) }

// RunWork calls work and catches its panic.
func RunWork(work func() any) (result any, failure *WorkPanic) {
	defer func() {
		if r := recover(); r != nil {
			// The simulated node has halted or crashed. That is no failure of the work, and must reach the simulator.
			if unwinding, ok := r.(Unwind); ok {
				panic(unwinding)
			}
			failure = &WorkPanic{Value: r, Stack: debug.Stack()}
		}
	}()
	return work(), nil
}

// Unwind is the panic value with which a simulated Halt aborts its caller. Only the simulator may recover it.
type Unwind struct{ Node model.NodeID }

// Unwinding keeps env.Catch from recovering the panic.
func (Unwind) Unwinding() {}

// timer is a pending After, and the message that its firing sends.
type timer struct {
	shell   *Shell
	msg     any
	cancel  func()
	stopped bool // written and read by the actor only
}

// Stop implements Timer.
func (t *timer) Stop() {
	t.stopped = true
	t.cancel()
}

// offloaded is the message that carries the result of an Offload.
type offloaded struct {
	shell   *Shell
	result  any
	failure *WorkPanic
}

// restartChild is sent by a supervisor to itself when the back-off is over.
type restartChild struct {
	shell *Shell
	child *supervised
}
