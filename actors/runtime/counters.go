package runtime

import (
	"reflect"
	"sync/atomic"
)

// Counters count what a runtime dropped, restarted or refused since it began.
// Every field only grows.
type Counters struct {
	Panics             atomic.Uint64 // in actors and their offloaded work
	Restarts           atomic.Uint64
	Escalations        atomic.Uint64
	StaleTimers        atomic.Uint64 // fired after being stopped, or after their actor ended
	StaleResults       atomic.Uint64 // Offload results that outlived their actor
	DeadLetters        atomic.Uint64 // to an actor that does not exist
	UnknownEnvelopes   atomic.Uint64 // of a type this version does not know, or broken
	StaleIncarnations  atomic.Uint64 // from a node that has restarted since
	Misdirected        atomic.Uint64 // for the node that had this address before
	OversizeMessages   atomic.Uint64 // refused at the sender
	UnsendableMessages atomic.Uint64 // not protobuf, or protoactor's own
	UnreachablePeers   atomic.Uint64 // messages to a node without address or network
	RefusedFrames      atomic.Uint64 // system messages and malformed frames from peers
	LinkOverflows      atomic.Uint64 // messages to a peer that does not keep up

	misdirectedFrom atomic.Pointer[string] // see Context.TakeMisdirected
	starvation      starvation             // see Context.Slack
}

// TakeMisdirected returns the address of the latest sender of a request for another node, which had this node's
// address before. It returns "" if there was none since the last call.
func (c *Context) TakeMisdirected() string {
	if from := c.shell.host.Counters().misdirectedFrom.Swap(nil); from != nil {
		return *from
	}
	return ""
}

// Count increments a counter and reports whether to log the event. That is true at powers of two only, so that a flood
// of events cannot fill the disk.
func Count(c *atomic.Uint64) (n uint64, worthLogging bool) {
	n = c.Add(1)
	return n, n&(n-1) == 0
}

// goTypeName is the name of a value's Go type, without the pointer.
func goTypeName(v any) string {
	t := reflect.TypeOf(v)
	if t == nil {
		return "nil"
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.String()
}
