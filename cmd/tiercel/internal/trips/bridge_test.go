package trips

import (
	"context"
	"sync"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// bridge runs a simulated world on the clock of the bubble. The world is not safe for concurrent use, and the edge
// reads its disks directly. So the world runs only while all other goroutines of the bubble are blocked.
type bridge struct {
	world *sim.World
	wake  chan struct{}

	mu     sync.Mutex
	queued []func() // to be called in the world

	// answers wake the goroutines that wait for the world. They are held back until the world rests.
	answers []func()
}

// enterBubble sets the clock of the bubble to that of the world. It must precede all other goroutines of the bubble.
func (b *bridge) enterBubble() {
	b.wake = make(chan struct{}, 1)
	time.Sleep(time.Until(b.world.Now()))
}

// run drives the world until ctx ends. It is the only caller of synctest.Wait, which allows one at a time.
func (b *bridge) run(ctx context.Context) {
	for ctx.Err() == nil {
		synctest.Wait()
		b.world.Run(time.Since(b.world.Now()))
		for _, call := range b.takeQueued() {
			call()
		}
		next, _ := b.world.UntilNext() // every node has a periodic timer
		for _, answer := range b.answers {
			answer()
		}
		b.answers = nil
		select {
		case <-time.After(next):
		case <-b.wake:
		case <-ctx.Done():
		}
	}
}

func (b *bridge) takeQueued() []func() {
	b.mu.Lock()
	defer b.mu.Unlock()
	queued := b.queued
	b.queued = nil
	return queued
}

// post has f called in the world, at the current instant.
func (b *bridge) post(f func()) {
	b.mu.Lock()
	b.queued = append(b.queued, f)
	b.mu.Unlock()
	notify(b.wake)
}

// call is post, and waits for f.
func (b *bridge) call(f func()) {
	done := make(chan struct{})
	b.post(func() {
		f()
		b.answers = append(b.answers, func() { close(done) })
	})
	<-done
}

func notify(signal chan struct{}) {
	select {
	case signal <- struct{}{}:
	default:
	}
}

// asker is the edge.Asker of one node, and the actor that receives its replies.
type asker struct {
	bridge *bridge
	host   runtime.Host
	pid    *actor.PID

	// Only the world uses these.
	last    uint64 // request id
	waiting map[uint64]*question
}

type question struct {
	to       *actor.PID
	msg      messages.Headed
	reply    chan proto.Message
	progress chan struct{}
}

// abandoned tells the asker that nobody waits for a question any more.
type abandoned struct{ *question }

func newAsker(b *bridge, rt runtime.Runtime) (a *asker, err error) {
	a = &asker{bridge: b, host: rt.(runtime.Host), waiting: map[uint64]*question{}}
	a.pid, err = rt.SpawnRoot("asker", func() runtime.Actor { return a })
	return a, err
}

// Ask gives up when the request has made no progress for its budget, as live.Edge does.
func (a *asker) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	budget := time.Duration(msg.GetHeader().BudgetMs) * time.Millisecond
	if to.GetAddress() == a.pid.Address || budget == 0 {
		budget += time.Second
	}
	q := &question{to: to, msg: msg, reply: make(chan proto.Message, 1), progress: make(chan struct{}, 1)}
	a.bridge.post(func() { a.host.System().Root.Send(a.pid, q) })
	for {
		select {
		case reply := <-q.reply:
			return reply, nil
		case <-q.progress:
			continue
		case <-time.After(budget):
		case <-ctx.Done():
		}
		a.bridge.post(func() { a.host.System().Root.Send(a.pid, abandoned{q}) })
		return nil, model.Errorf(model.CodeDeadlineExceeded, "ask", "no answer to %T: %w", msg,
			context.DeadlineExceeded)
	}
}

// AskOwned lets the edge release the content of a reply, as live.Edge does.
func (a *asker) AskOwned(
	ctx context.Context, to *actor.PID, msg messages.Headed,
) (proto.Message, runtime.Payload, error) {
	reply, err := a.Ask(ctx, to, msg)
	read, _ := reply.(*messages.ReadExtentReply)
	body := read.GetBody()
	return reply, body[:len(body):len(body)], err
}

func (a *asker) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *question:
		a.last++
		m.msg.GetHeader().Request = a.last
		a.waiting[a.last] = m
		ctx.Request(m.to, m.msg)
	case abandoned:
		request := m.msg.GetHeader().Request
		delete(a.waiting, request)
		if m.to.GetAddress() == a.pid.Address {
			ctx.Request(m.to, &messages.Abandon{Request: request})
		} else {
			a.host.CancelBulk(m.to, a.pid, request)
		}
	case *messages.Progress:
		for _, request := range m.Requests {
			if q := a.waiting[request]; q != nil {
				a.bridge.answers = append(a.bridge.answers, func() { notify(q.progress) })
			}
		}
	case messages.Headed:
		request := m.GetHeader().GetRequest()
		if q := a.waiting[request]; q != nil {
			delete(a.waiting, request)
			a.bridge.answers = append(a.bridge.answers, func() { q.reply <- m })
		}
	}
}
