package live

import (
	"cmp"
	"context"
	goruntime "runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/spans"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// Edge lets code outside actors, an HTTP handler for instance, ask an actor and
// wait for the reply. It is itself the sender that actors reply to; one serves
// any number of goroutines.
type Edge struct {
	node   *Node
	pid    *actor.PID
	last   atomic.Uint64 // request id
	shards [edgeShards]edgeShard
	idle   sync.Pool // of *pendingAsk
	late   atomic.Uint64
	outbox outbox
}

const (
	edgePath   = "edge"
	edgeShards = 64 // a power of two
	// budgetMargin is added to the budget for a local actor, which checks it too, and has a more precise error.
	budgetMargin = time.Second
)

type edgeShard struct {
	mu      sync.Mutex
	pending map[uint64]*pendingAsk
	_       [40]byte // a cache line each
}

// pendingAsk is one pending Ask. Only the goroutine that removes it from its shard may send on answer.
type pendingAsk struct {
	ctx    context.Context // of the caller
	answer chan answer
	timer  *time.Timer
	budget time.Duration // 0: none
}

type answer struct {
	reply  proto.Message
	memory runtime.Payload
	err    error
}

func newEdge(n *Node) *Edge {
	e := &Edge{node: n, idle: sync.Pool{New: newPendingAsk}}
	for i := range e.shards {
		e.shards[i].pending = make(map[uint64]*pendingAsk)
	}
	// A late reply to an earlier incarnation must not answer a question of this one.
	e.last.Store(n.config.Incarnation << 40)
	return e
}

func (e *Edge) register() error {
	pid, ok := e.node.system.ProcessRegistry.Add(e, edgePath)
	if !ok {
		return model.Errorf(model.CodeInternal, "start node", "the name %q is taken", edgePath)
	}
	e.pid = pid
	return nil
}

// NoActor is the "reason" detail of an Ask error when no actor received the request. It is safe to retry.
const NoActor = "no_actor"

// Ask sends msg to an actor and waits for the message whose header carries the same request id, which Ask assigns and
// writes into msg's header; msg belongs to the receiver from then on. Errors: invalid_argument when msg has no header,
// unavailable when there is no such actor on this node or the node is stopping, deadline_exceeded when ctx ends or the
// request makes no progress for the budget in its header. The request is then cancelled, but may have taken effect.
func (e *Edge) Ask(ctx context.Context, to *actor.PID, msg messages.Headed) (proto.Message, error) {
	reply, _, err := e.AskOwned(ctx, to, msg)
	return reply, err
}

// AskOwned is Ask, and also returns the memory of the reply's content, or nil. The caller may release it.
func (e *Edge) AskOwned(
	ctx context.Context, to *actor.PID, msg messages.Headed,
) (proto.Message, runtime.Payload, error) {
	const op = "ask an actor"
	header := msg.GetHeader()
	if header == nil {
		return nil, nil, model.Errorf(model.CodeInvalidArgument, op,
			"the %s has no header to carry the request id", runtime.MessageName(msg))
	}
	if e.node.closing.Load() {
		return nil, nil, model.Errorf(model.CodeUnavailable, op,
			"the node %s is stopping; ask another node", e.node.config.Node)
	}
	id := e.last.Add(1)
	header.Request = id
	if e.node.tracer != nil {
		spans.Mark(ctx, header)
	}
	q := e.idle.Get().(*pendingAsk)
	q.ctx = ctx
	local := to.GetAddress() == e.pid.Address
	var overdue <-chan time.Time
	if q.budget = time.Duration(header.BudgetMs) * time.Millisecond; q.budget > 0 {
		if local {
			q.budget += budgetMargin
		}
		q.timer.Reset(q.budget)
		overdue = q.timer.C
	}
	shard := &e.shards[id%edgeShards]
	shard.mu.Lock()
	shard.pending[id] = q
	shard.mu.Unlock()
	defer e.recycle(q)
	e.post(to, &actor.MessageEnvelope{Message: msg, Sender: e.pid})
	select {
	case a := <-q.answer:
		return a.reply, a.memory, a.err
	case <-ctx.Done():
	case <-overdue:
	}
	if e.take(id) == nil { // the reply is being delivered right now
		a := <-q.answer
		return a.reply, a.memory, a.err
	}
	// Tell the receiver that nobody waits any more, so that it can drop the work or the transfer.
	if local {
		e.node.system.Root.RequestWithCustomSender(to, &messages.Abandon{Request: id}, e.pid)
	} else {
		e.node.CancelBulk(to, e.pid, id)
	}
	return nil, nil, model.Errorf(model.CodeDeadlineExceeded, op, "no answer from %s in time: %w", to.GetId(),
		cmp.Or(ctx.Err(), context.DeadlineExceeded))
}

func newPendingAsk() any {
	return &pendingAsk{answer: make(chan answer, 1), timer: time.NewTimer(time.Hour)}
}

func (e *Edge) recycle(q *pendingAsk) {
	q.timer.Stop()
	q.ctx = nil
	e.idle.Put(q)
}

// Left reports whether a request came from this edge, and its Ask has ended or works for a client that has left.
func (e *Edge) Left(sender *actor.PID, id uint64) bool {
	if sender == nil || !sender.Equal(e.pid) {
		return false
	}
	var ctx context.Context
	shard := &e.shards[id%edgeShards]
	shard.mu.Lock()
	if q := shard.pending[id]; q != nil {
		ctx = q.ctx
	}
	shard.mu.Unlock()
	return ctx == nil || env.ClientLeft(ctx)
}

// outbox holds the questions that are about to be sent.
type outbox struct {
	mu      sync.Mutex
	letters []letter
}

type letter struct {
	to       *actor.PID
	envelope *actor.MessageEnvelope
}

// post sends a question together with those of all goroutines that are ready to run. Go runs a goroutine that was just
// woken before all others, so otherwise each question would pass through the actors alone, without batching.
func (e *Edge) post(to *actor.PID, envelope *actor.MessageEnvelope) {
	o := &e.outbox
	o.mu.Lock()
	o.letters = append(o.letters, letter{to, envelope})
	first := len(o.letters) == 1
	o.mu.Unlock()
	// The goroutine that has added the first letter sends them all.
	if !first {
		return
	}
	goruntime.Gosched()
	o.mu.Lock()
	letters := o.letters
	o.letters = make([]letter, 0, len(letters))
	o.mu.Unlock()
	for _, l := range letters {
		e.node.system.Root.Send(l.to, l.envelope)
	}
}

// take removes and returns a pending question. It returns nil if the question was answered or abandoned.
func (e *Edge) take(id uint64) *pendingAsk {
	shard := &e.shards[id%edgeShards]
	shard.mu.Lock()
	defer shard.mu.Unlock()
	q := shard.pending[id]
	if q != nil {
		delete(shard.pending, id)
	}
	return q
}

// SendUserMessage implements actor.Process: a reply arrives.
func (e *Edge) SendUserMessage(_ *actor.PID, message any) {
	_, msg, _ := actor.UnwrapEnvelope(message)
	// The memory that the caller of AskOwned may release is the body of a local read, or the whole payload of a reply
	// from another node. For other local replies it is nil.
	local, _ := msg.(*messages.ReadExtentReply)
	memory := local.GetBody()
	if envelope, ok := msg.(*messages.Envelope); ok {
		memory = envelope.Payload
		// Open has counted and dropped the message: it is malformed, outdated, or for another node.
		if msg = runtime.Open(e.node, envelope); msg == nil {
			return
		}
	}
	if m, ok := msg.(*messages.Progress); ok {
		e.onProgress(m)
		return
	}
	reply, ok := msg.(messages.Headed)
	if !ok {
		e.late.Add(1)
		return
	}
	e.complete(reply.GetHeader().GetRequest(), answer{reply: reply, memory: memory})
}

// onProgress restarts the timeouts of pending requests.
func (e *Edge) onProgress(m *messages.Progress) {
	for _, id := range m.Requests {
		shard := &e.shards[id%edgeShards]
		shard.mu.Lock()
		if q := shard.pending[id]; q != nil && q.budget > 0 {
			q.timer.Reset(q.budget)
		}
		shard.mu.Unlock()
	}
}

func (e *Edge) complete(id uint64, a answer) {
	if q := e.take(id); q != nil {
		q.answer <- a // never blocks: one answer per question
		return
	}
	e.late.Add(1)
}

// SendSystemMessage implements actor.Process. Nothing watches or stops the edge.
func (e *Edge) SendSystemMessage(*actor.PID, any) {}

// Stop implements actor.Process. The edge lives as long as the node.
func (e *Edge) Stop(*actor.PID) {}

// onDeadLetter fails an Ask immediately if the local actor does not exist.
func (e *Edge) onDeadLetter(dead *actor.DeadLetterEvent) {
	msg, ok := dead.Message.(messages.Headed)
	// Dead letters of all senders arrive here, even before the edge is registered and has a PID.
	if !ok || e.pid == nil || !dead.Sender.Equal(e.pid) {
		return
	}
	e.complete(msg.GetHeader().GetRequest(), answer{err: model.Errorf(model.CodeUnavailable, "ask an actor",
		"there is no actor %s on %s now; try again", dead.PID.GetId(), e.node.config.Node).With("reason", NoActor)})
}

// pending counts the requests in flight.
func (e *Edge) pending() (n int) {
	for i := range e.shards {
		e.shards[i].mu.Lock()
		n += len(e.shards[i].pending)
		e.shards[i].mu.Unlock()
	}
	return n
}
