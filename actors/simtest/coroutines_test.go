package simtest

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// coroutines runs blocking code in one process of a simulated node. Only timers of that process resume a coroutine, so
// it pauses and dies with its node. It implements env.Env and edge.Asker.
type coroutines struct {
	runtime.Host
	pid      *actor.PID
	all      []*coroutine
	running  *coroutine
	requests uint64
	waiting  map[uint64]func(proto.Message) // by request
}

type coroutine struct {
	resume func() (struct{}, bool)
	stop   func()
	yield  func(struct{}) bool
	until  func() bool // what it waits for; nil if it runs or is about to
}

// stopped is the panic that unwinds a coroutine of a dead process.
type stopped struct{}

func (stopped) Unwinding() {}

// timeless is the root of all contexts in coroutines. It never ends, but claims a deadline in the past, so that
// context.WithTimeout starts no real timer below it.
type timeless struct{ context.Context }

func (timeless) Deadline() (time.Time, bool) { return time.Time{}, true }

func newCoroutines(rt runtime.Runtime) (c *coroutines, err error) {
	c = &coroutines{Host: rt.(runtime.Host), waiting: map[uint64]func(proto.Message){}}
	c.pid, err = rt.SpawnRoot("coroutines", func() runtime.Actor { return c })
	return c, err
}

func (c *coroutines) Go(f func()) (wait func()) {
	co, done := &coroutine{}, false
	co.resume, co.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if r := recover(); r != nil && r != (stopped{}) {
				panic(r)
			}
		}()
		co.yield = yield
		if caught := env.Catch(f); caught != nil {
			panic(caught) // with its stack, which iter.Pull would drop
		}
		done = true
	})
	c.all = append(c.all, co)
	c.schedule(co)
	return func() { c.await(func() bool { return done }) }
}

func (c *coroutines) schedule(co *coroutine) {
	co.until = nil
	c.after(0, func() {
		c.running = co
		if _, alive := co.resume(); !alive {
			c.all = slices.DeleteFunc(c.all, func(other *coroutine) bool { return other == co })
		}
	})
}

// after calls f after d, and then wakes the coroutines whose conditions hold.
func (c *coroutines) after(d time.Duration, f func()) (cancel func()) {
	return c.StartTimer(d, func() {
		f()
		for _, co := range c.all {
			if co.until != nil && co.until() {
				c.schedule(co)
			}
		}
	})
}

func (c *coroutines) await(until func() bool) {
	for co := c.running; !until(); {
		if co.until = until; !co.yield(struct{}{}) {
			panic(stopped{})
		}
	}
}

// awaitFor waits until a condition holds, d has passed or ctx has ended. It reports whether the condition holds.
func (c *coroutines) awaitFor(ctx context.Context, d time.Duration, until func() bool) bool {
	late := false
	cancel := c.after(d, func() { late = true })
	c.await(func() bool { return late || ctx.Err() != nil || until() })
	cancel()
	return until()
}

// release frees the coroutines of a process that will not run again.
func (c *coroutines) release() {
	for _, co := range c.all {
		c.running = co // its deferred calls may try to wait
		co.stop()
	}
}

func (c *coroutines) Sleep(ctx context.Context, d time.Duration) bool {
	c.awaitFor(ctx, d, func() bool { return false })
	return ctx.Err() == nil
}

func (c *coroutines) Timeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := c.after(d, func() { cancel(context.DeadlineExceeded) })
	return expiring{ctx}, func() { stop(); cancel(nil) }
}

// expiring is a context whose error tells a virtual timeout from a cancellation.
type expiring struct{ context.Context }

func (e expiring) Err() error {
	if errors.Is(context.Cause(e.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return e.Context.Err()
}

func (c *coroutines) After(d time.Duration, f func()) (stop func() bool) {
	pending := true
	cancel := c.after(d, func() { pending = false; f() })
	return func() (prevented bool) {
		cancel()
		prevented, pending = pending, false
		return prevented
	}
}

func (c *coroutines) Wait(ctx context.Context, signal <-chan struct{}) error {
	received := receiveOnce(signal)
	c.await(func() bool { return received() || ctx.Err() != nil })
	if received() {
		return nil
	}
	return ctx.Err()
}

func (c *coroutines) WaitFor(ctx context.Context, d time.Duration, signal <-chan struct{}) bool {
	return c.awaitFor(ctx, d, receiveOnce(signal))
}

// receiveOnce returns a condition that polls signal, and holds from the first value on.
func receiveOnce(signal <-chan struct{}) func() bool {
	received := false
	return func() bool {
		if !received {
			select {
			case <-signal:
				received = true
			default:
			}
		}
		return received
	}
}

func (c *coroutines) Random() uint64 { return c.Rand() }

// Ask gives up when the request has made no progress for its budget, as the edge does.
func (c *coroutines) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (reply proto.Message, err error) {
	c.requests++
	header := msg.GetHeader()
	header.Request = c.requests
	progress := true
	c.waiting[header.Request] = func(m proto.Message) {
		if _, progress = m.(*messages.Progress); !progress {
			reply = m
		}
	}
	defer delete(c.waiting, header.Request)
	c.System().Root.Send(c.pid, outgoing{to: to, msg: msg})
	timeout, local := time.Duration(header.BudgetMs)*time.Millisecond, to.GetAddress() == c.pid.Address
	if local || timeout == 0 {
		timeout += time.Second
	}
	for progress && reply == nil {
		progress = false
		c.awaitFor(ctx, timeout, func() bool { return progress || reply != nil })
	}
	if reply == nil {
		if local {
			c.System().Root.Send(c.pid, outgoing{to: to, msg: &messages.Abandon{Request: header.Request}})
		} else {
			c.CancelBulk(to, c.pid, header.Request)
		}
		return nil, model.Errorf(model.CodeDeadlineExceeded, "ask", "no answer to %T: %w", msg,
			context.DeadlineExceeded)
	}
	return reply, nil
}

func (c *coroutines) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case outgoing:
		ctx.Request(m.to, m.msg)
	case *messages.Progress:
		for _, request := range m.Requests {
			c.deliver(request, m)
		}
	case messages.Headed:
		c.deliver(m.GetHeader().GetRequest(), m)
	}
}

func (c *coroutines) deliver(request uint64, m proto.Message) {
	if receive := c.waiting[request]; receive != nil {
		c.after(0, func() { receive(m) })
	}
}
