package runtime

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// Context is what an actor can do while it handles one message. It is valid
// until Receive returns and belongs to the actor: never keep it, never hand it
// to an Offload.
type Context struct {
	shell   *Shell
	inner   actor.Context
	log     *slog.Logger
	payload Payload // of the current message
}

// Self is the actor's own PID. Its Id is the actor's path.
func (c *Context) Self() *actor.PID { return c.inner.Self() }

// Sender returns the actor that sent the current request, or nil if the message came by Send.
func (c *Context) Sender() *actor.PID { return c.inner.Sender() }

// Send delivers msg without a sender. The message must not be changed
// afterwards. Delivery is at most once, in order per pair of actors unless their nodes reconnect.
func (c *Context) Send(to *actor.PID, msg proto.Message) {
	if to != nil {
		c.trace(to, msg, false)
		c.inner.Send(to, msg)
	}
}

// Request is Send with this actor as the sender: the reply comes back as an
// ordinary message, or never, so a pending request needs a timer.
func (c *Context) Request(to *actor.PID, msg proto.Message) {
	if to != nil {
		c.trace(to, msg, true)
		c.inner.Request(to, msg)
	}
}

// Forward sends msg to an actor of this node, whose reply goes to the sender of the current message.
func (c *Context) Forward(to *actor.PID, msg proto.Message) {
	c.trace(c.Sender(), msg, false) // ends this actor's span
	c.inner.RequestWithCustomSender(to, msg, c.Sender())
}

// Reply sends msg to the sender of the current message. It does nothing if there is no sender.
func (c *Context) Reply(msg proto.Message) { c.Send(c.inner.Sender(), msg) }

// SendBulk is Send over the bulk transport, for messages up to MaxBulkBytes. It has its own connections, so that
// content never delays control messages. Delivery is at most once. A small message may overtake a large one, unless
// Envelope.Classify orders them. Content is not copied, and must not change until it has arrived. The requester gets
// messages.Progress while a request or its reply is in transit. For a local actor it is the same as Send.
func (c *Context) SendBulk(to *actor.PID, msg proto.Message) { c.bulk(to, nil, msg) }

// RequestBulk is Request on the bulk lane.
func (c *Context) RequestBulk(to *actor.PID, msg proto.Message) { c.bulk(to, c.Self(), msg) }

// Encode encodes a request for another node. Any actor of this node can pass the result to Request or RequestBulk, any
// number of times. The result shares the content of msg.
func (c *Context) Encode(msg proto.Message) (*messages.Envelope, error) {
	c.trace(c.Self(), msg, true)
	return SealBulk(c.shell.host, msg)
}

// ReplyBulk is Reply on the bulk lane.
func (c *Context) ReplyBulk(msg proto.Message) { c.SendBulk(c.inner.Sender(), msg) }

func (c *Context) bulk(to, sender *actor.PID, msg proto.Message) {
	c.trace(to, msg, sender != nil)
	switch {
	case to == nil:
	// A local actor needs no transport. A sender is given only by RequestBulk.
	case to.Address == c.Self().Address && sender != nil:
		c.inner.Request(to, msg)
	case to.Address == c.Self().Address:
		c.inner.Send(to, msg)
	default:
		c.shell.host.SendBulk(to, sender, msg)
	}
}

// Spawn starts a child under the path of this actor plus "/" plus name. It is supervised as opts say. It panics if the
// name is taken. A stopped child keeps its name until its *actor.Terminated arrives here. An actor that is stopping or
// restarting starts nothing, because protoactor would wait for that child for ever.
func (c *Context) Spawn(name string, p Producer, opts ...SpawnOption) *actor.PID {
	// The caller still gets a PID, but no child is started for it.
	if c.shell.ending {
		return c.shell.host.Local(c.Self().Id + "/" + name)
	}
	policy := newPolicy(opts)
	pid, err := c.inner.SpawnNamed(props(c.shell.host, p), name)
	if err != nil {
		panic(fmt.Sprintf("spawn %s/%s: %v; wait for the earlier child's Terminated", c.Self().Id, name, err))
	}
	c.shell.children[pid.Id] = &supervised{pid: pid, policy: policy}
	return pid
}

// Stop ends an actor of this node and its children, without draining their mailboxes. An actor of another node cannot
// be stopped; ask it instead.
func (c *Context) Stop(pid *actor.PID) {
	if pid == nil {
		return
	}
	if child := c.shell.children[pid.Id]; child != nil && pid.Address == child.pid.Address {
		// Cancel a restart that the child may be waiting for. It would revive the child.
		child.stop()
	}
	c.inner.Stop(pid)
}

// Fail fails this actor as a panic does, but logs nothing. It does not return.
func (c *Context) Fail(reason any) { panic(&failed{reason: reason}) }

// Watch asks for *actor.Terminated when pid stops, when it does not exist, or when its node is lost. A watch ends with
// that message: watch again to get another. A parent gets the message for its children without watching.
func (c *Context) Watch(pid *actor.PID) {
	// Watching a child would deliver its Terminated twice. Actors have the same paths on all nodes, so the address is
	// compared, too.
	if pid == nil || (c.shell.children[pid.Id] != nil && pid.Address == c.Self().Address) {
		return
	}
	c.inner.Watch(pid)
}

// After delivers msg to this actor once d has passed on the node's clock, unless
// the timer is stopped or the actor restarts first.
func (c *Context) After(d time.Duration, msg any) Timer {
	t := &timer{shell: c.shell, msg: msg}
	host := c.shell.host
	self := c.Self()
	due := c.Now().Add(max(0, d))
	t.cancel = host.StartTimer(d, func() {
		now := host.Now()
		// A timer that fires late shows that the process lacks processor time; see Slack.
		host.Counters().starvation.observe(now.Sub(due), now)
		host.System().Root.Send(self, t)
	})
	return t
}

// Offload runs work, which may block on the disk, outside the mailbox. Its result, even nil, arrives here as a message.
// Offloaded functions may run in any order, and must not touch the actor's fields. A panic in work fails the actor. If
// the actor restarts, work continues but its result is dropped.
func (c *Context) Offload(work func() any) { c.shell.host.Offload(work, c.Callback()) }

// Callback returns a function with which code outside of actors delivers a result to this actor, as Offload does.
func (c *Context) Callback() func(result any, failure *WorkPanic) {
	host := c.shell.host
	self := c.Self()
	shell := c.shell
	return func(result any, failure *WorkPanic) {
		host.System().Root.Send(self, &offloaded{shell: shell, result: result, failure: failure})
	}
}

// Now is the node's clock, to measure how long something takes.
func (c *Context) Now() time.Time { return c.shell.host.Now() }

// WallClock returns the machine's date and time, for display and for the log. It may be wrong and may jump, so never
// use it to measure durations.
func (c *Context) WallClock() time.Time { return c.shell.host.WallClock() }

// Rand returns a random number. Actors must use no other source, because only this one is seeded in simulation.
func (c *Context) Rand() uint64 { return c.shell.host.Rand() }

// Runtime is the node this actor runs on.
func (c *Context) Runtime() Runtime { return c.shell.host }

// Log carries the keys node and actor.
func (c *Context) Log() *slog.Logger {
	if c.log == nil {
		c.log = c.shell.host.Log().With(slog.String("actor", c.Self().Id))
	}
	return c.log
}
