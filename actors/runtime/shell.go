package runtime

import (
	"log/slog"
	"runtime/debug"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// Shell is the protoactor actor around one incarnation of an Actor. Protoactor creates a new Shell at every restart, so
// the pointer identifies the incarnation and exposes stale timers and results.
type Shell struct {
	host     Host
	tracer   Tracer // nil: off
	producer Producer
	mailbox  actor.Mailbox
	actor    Actor
	ctx      Context
	children map[string]*supervised // by path; looked up, never ranged over
	ending   bool                   // Stopping or Restarting has been delivered
	stopping bool                   // Stopping has been delivered
}

// props are protoactor's instructions to make and restart one actor.
func props(host Host, p Producer, more ...actor.PropsOption) *actor.Props {
	mailbox := host.NewMailbox()
	made := actor.PropsFromProducer(func() actor.Actor {
		return &Shell{
			host: host, tracer: host.Tracer(), producer: p, mailbox: mailbox, children: make(map[string]*supervised),
		}
	}, actor.WithDispatcher(host.Dispatcher()), actor.WithMailbox(func() actor.Mailbox { return mailbox }))
	return made.Configure(more...)
}

// Receive implements protoactor's Actor.
func (s *Shell) Receive(inner actor.Context) {
	s.ctx.shell = s
	s.ctx.inner = inner
	msg := inner.Message()
	defer s.guard(msg)
	if s.stopping && !deliveredWhileStopping(msg) {
		return // protoactor keeps delivering; a child spawned now would never be stopped
	}
	switch m := msg.(type) {
	case *timer:
		s.onTimer(m)
	case *offloaded:
		s.onOffloaded(m)
	case *restartChild:
		s.onRestartChild(m)
	case *messages.Envelope:
		m = alignLocal(m)
		if opened := Open(s.host, m); opened != nil {
			// The opened message refers to this memory. The actor can take it with Context.Payload, and release it.
			s.ctx.payload = m.Payload
			defer func() { s.ctx.payload = nil }()
			s.deliver(opened)
		} else if from := s.ctx.Sender(); from != nil && misdirected(s.host, m) {
			// The member actor asks this sender whether its cluster still expects a node here (TakeMisdirected).
			s.host.Counters().misdirectedFrom.Store(new(from.Address))
		}
	case *actor.Started:
		s.host.Tree().started(inner.Self(), s.mailbox)
		s.actor = s.producer()
		s.actor.Receive(&s.ctx, m)
	case *actor.Restarting:
		s.onRestarting(m)
	case *actor.Stopping, *actor.Stopped:
		s.host.Tree().stopped(inner.Self())
		s.ending = true
		s.stopping = true
		s.deliver(m)
	case *actor.Terminated:
		s.onTerminated(m)
	case *actor.DeadLetterResponse, *actor.ReceiveTimeout, *actor.Touch:
		// Protoactor's own; our actors rely on timers instead.
	default:
		s.deliver(m)
	}
}

// deliveredWhileStopping reports whether an actor that is being stopped still receives msg.
func deliveredWhileStopping(msg any) bool {
	switch msg.(type) {
	case *actor.Stopping, *actor.Stopped, *actor.Terminated, *actor.Restarting:
		return true
	}
	return false
}

// deliver hands msg to the actor. There is none when the producer panicked.
func (s *Shell) deliver(msg any) {
	if s.tracer != nil {
		s.tracer.Receiving(s.ctx.Self(), s.ctx.Sender(), msg)
	}
	if s.actor != nil {
		s.actor.Receive(&s.ctx, msg)
	}
}

func (s *Shell) onTimer(t *timer) {
	if t.shell != s || t.stopped {
		s.host.Counters().StaleTimers.Add(1)
		return
	}
	s.deliver(t.msg)
}

func (s *Shell) onOffloaded(o *offloaded) {
	// The panic is logged even if the actor has restarted since, but it fails only the incarnation that began the work.
	if o.failure != nil {
		s.ctx.Log().Error("offloaded work panicked",
			slog.Any("reason", o.failure.Value), slog.String("stack", string(o.failure.Stack)))
	}
	switch {
	case o.shell != s:
		s.host.Counters().StaleResults.Add(1)
	case o.failure != nil:
		panic(&failed{reason: o.failure})
	default:
		s.deliver(o.result)
	}
}

// onRestarting ends this incarnation. If the actor was already stopping, protoactor would revive it, so it is stopped
// again.
func (s *Shell) onRestarting(m *actor.Restarting) {
	if s.ending {
		s.ctx.inner.Stop(s.ctx.Self())
		return
	}
	s.ending = true
	s.host.Counters().Restarts.Add(1)
	s.deliver(m)
}

func (s *Shell) onTerminated(m *actor.Terminated) {
	if who := m.GetWho(); who != nil && who.Address == s.ctx.Self().Address {
		// The child was stopped under StopWhenExhausted. Its parent gets the reason, ChildFailed, before Terminated.
		if child := s.children[who.Id]; child != nil && child.failed != nil {
			s.deliver(child.failed)
		}
		delete(s.children, who.Id)
	}
	s.deliver(m)
}

// failed is the panic value a Shell hands on after it logged the panic, so
// that no supervisor logs it again.
type failed struct{ reason any }

// guard logs a panic once, with its stack, and passes it to the supervisor. A panic during shutdown is only logged:
// protoactor's stop or restart must continue.
func (s *Shell) guard(msg any) {
	r := recover()
	if r == nil {
		return
	}
	if unwinding, ok := r.(Unwind); ok {
		panic(unwinding)
	}
	f, logged := r.(*failed)
	if !logged {
		f = &failed{reason: r}
		s.ctx.Log().Error("actor panicked", slog.Any("reason", r), slog.String("message", MessageName(msg)),
			slog.String("stack", string(debug.Stack())))
	}
	s.host.Counters().Panics.Add(1)
	if s.ending {
		return
	}
	panic(f)
}

// MessageName is the type of the message that an actor will see, for logs and traces. It unwraps timers, Offload
// results and Envelopes.
func MessageName(msg any) string {
	switch m := msg.(type) {
	case *timer:
		return MessageName(m.msg)
	case *offloaded:
		return MessageName(m.result)
	case *messages.Envelope:
		return m.GetType()
	case proto.Message:
		return string(m.ProtoReflect().Descriptor().FullName())
	}
	return goTypeName(msg)
}
