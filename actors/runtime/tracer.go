package runtime

import (
	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"
)

// Tracer sees the messages of all actors of a node, on their goroutines. Package spans implements it.
type Tracer interface {
	// Receiving is called before the actor self handles msg. from may be nil.
	Receiving(self, from *actor.PID, msg any)
	// Requesting is called before self sends a request. It may write to the header of msg.
	Requesting(self *actor.PID, msg proto.Message)
	// Sending is called before self sends any other message.
	Sending(self, to *actor.PID, msg proto.Message)
	// Renumbered implements Context.Renumbered.
	Renumbered(self, from *actor.PID, request, number uint64)
}

// Renumbered records that this actor forwards a request, received from the given sender, under a new number. Traces
// need it to find the request in a batch. It does nothing while tracing is off.
func (c *Context) Renumbered(from *actor.PID, request, number uint64) {
	if t := c.shell.tracer; t != nil {
		t.Renumbered(c.Self(), from, request, number)
	}
}

// trace shows the tracer a message that is about to be sent.
func (c *Context) trace(to *actor.PID, msg proto.Message, request bool) {
	switch t := c.shell.tracer; {
	case t == nil || to == nil:
	case request:
		t.Requesting(c.Self(), msg)
	default:
		t.Sending(c.Self(), to, msg)
	}
}
