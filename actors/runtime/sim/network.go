package sim

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// route names one direction between two nodes.
type route struct{ from, to model.NodeID }

// link is one direction between two nodes: first in, first out, until it breaks.
type link struct {
	cut    bool
	breaks uint64        // messages sent before the last break are lost ...
	grace  time.Duration // ... unless they are due by this time
	last   time.Duration // delivery time of the newest message
	delay  *Span         // nil: the world's
	bulk   *connection   // nil: none
}

func (w *World) link(from, to model.NodeID) *link {
	r := route{from, to}
	l := w.links[r]
	if l == nil {
		l = &link{}
		w.links[r] = l
	}
	return l
}

// frame is a message on its way to an actor of another node.
type frame struct {
	target  string
	sender  *actor.PID // nil: none
	payload []byte     // an encoded Envelope, or nil when system is set
	system  any        // a fresh *actor.Watch or *actor.Terminated
	name    string     // of the message's type
	to      *actor.PID
	bulk    *messages.Envelope // nil unless it uses the bulk transport
}

// resolve implements actor.AddressResolver: every address but our own is over
// the network.
func (p *process) resolve(pid *actor.PID) (actor.Process, bool) {
	return &remote{proc: p, to: pid.Address}, true
}

// remote is the local end of all actors of another node.
type remote struct {
	proc *process
	to   string // its address
}

// SendUserMessage implements actor.Process.
func (r *remote) SendUserMessage(pid *actor.PID, message any) {
	_, msg, sender := actor.UnwrapEnvelope(message)
	envelope, err := runtime.Seal(r.proc, msg)
	r.proc.ship(pid, sender, envelope, err)
}

// SendBulk implements runtime.Host.
func (p *process) SendBulk(pid, sender *actor.PID, msg proto.Message) {
	envelope, err := runtime.SealBulk(p, msg)
	p.ship(pid, sender, envelope, err)
}

// ship transmits an envelope, or counts the error from sealing it.
func (p *process) ship(pid, sender *actor.PID, envelope *messages.Envelope, err error) {
	if err != nil {
		runtime.Refuse(p, pid, err)
		return
	}
	envelope.To = runtime.MarkOf(pid)
	f := &frame{target: pid.Id, sender: sender, payload: wire(envelope), name: envelope.GetType(), to: pid}
	// Only SealBulk returns an Envelope with Parts.
	if len(envelope.Parts) > 0 {
		f.bulk = envelope
	}
	p.transmit(pid.Address, f)
}

// wire encodes an envelope as its receiver gets it.
func wire(e *messages.Envelope) []byte {
	data, err := proto.Marshal(&messages.Envelope{
		Type: e.Type, Payload: e.Joined(), Origin: e.Origin, Incarnation: e.Incarnation, To: e.To,
	})
	if err != nil {
		panic(err) // a node's id is not UTF-8
	}
	return data
}

// SendSystemMessage implements actor.Process. Only death-watch crosses a network.
func (r *remote) SendSystemMessage(pid *actor.PID, message any) {
	switch m := message.(type) {
	case *actor.Watch:
		r.proc.watchRemote(r.to, m.Watcher.Id, pid.Id)
	case *actor.Terminated:
		gone := &actor.Terminated{Who: actor.NewPID(m.Who.Address, m.Who.Id), Why: m.Why}
		r.proc.transmit(r.to, &frame{target: pid.Id, system: gone, name: "actor.Terminated"})
	default:
		r.proc.counters.RefusedFrames.Add(1)
	}
}

// Stop implements actor.Process: an actor of another node cannot be stopped.
func (r *remote) Stop(*actor.PID) { r.proc.counters.RefusedFrames.Add(1) }

// transmit sends a frame to the node that currently has the address, subject to the Chaos settings. These do not apply
// to system frames: no timeout repeats a Watch or a Terminated, so they may be lost only with the connection.
func (p *process) transmit(address string, f *frame) {
	w := p.world
	if p.dead {
		return
	}
	there := w.at(address)
	if there == nil || w.link(p.node.id, there.id).cut {
		p.counters.UnreachablePeers.Add(1)
		w.record(p, f.target, "lost", f.name, f.payload)
		return
	}
	to := there.id
	l := w.link(p.node.id, to)
	if f.system == nil && w.chaos.Drop > 0 && w.random.Float64() < w.chaos.Drop {
		w.record(p, f.target, "dropped", f.name, f.payload)
		return
	}
	for _, tap := range w.taps {
		if f.system == nil {
			tap(p.node.id, to, f.name, len(f.payload))
		}
	}
	p.send(l, there, f)
	if f.system == nil && w.chaos.Duplicate > 0 && w.random.Float64() < w.chaos.Duplicate {
		p.send(l, there, f)
	}
}

func (p *process) send(l *link, there *Node, f *frame) {
	// The bulk protocol is simulated only on a link with a limited bandwidth. Otherwise the message arrives whole.
	if f.bulk != nil && p.connect(there) != nil {
		l.bulk.push(f)
		return
	}
	p.schedule(l, there.id, f, p.world.occupy(p.node, there, len(f.payload)))
}

func (w *World) delayOf(l *link) Span {
	if l.delay != nil {
		return *l.delay
	}
	return w.options.Network
}

// schedule decides when a frame arrives that first waits in queues for the given time.
func (p *process) schedule(l *link, to model.NodeID, f *frame, queued time.Duration) {
	w := p.world
	delay := w.delayOf(l)
	due := w.now + queued + w.draw(delay)
	if f.system == nil && w.chaos.Reorder > 0 && w.random.Float64() < w.chaos.Reorder {
		due += w.draw(Span{0, 10 * delay.Max})
	} else {
		// Arrive strictly after the previous frame, so that the link keeps its order.
		due = max(due, l.last+1)
		l.last = due
	}
	if f.system == nil && p.node.messageDelay != nil {
		due += p.node.messageDelay(f.name)
	}
	breaks := l.breaks
	w.push(nil, due-w.now, func() {
		// The frame arrives if the link has not broken since, or only once and with enough grace. See nodeLost.
		if l.breaks == breaks || (l.breaks == breaks+1 && due <= l.grace) {
			w.deliver(to, f)
		}
	})
}

// deliver hands a frame to its actor. If the node is paused, the frame waits until it resumes.
func (w *World) deliver(to model.NodeID, f *frame) {
	p := w.byID[to].proc
	if p == nil {
		return
	}
	w.record(p, f.target, "deliver", f.name, f.payload)
	p.push(0, func() { p.accept(f) })
}

func (p *process) accept(f *frame) {
	pid := p.system.NewLocalPID(f.target)
	process, _ := p.system.ProcessRegistry.GetLocal(f.target) // dead letters, if there is no such actor
	if f.system != nil {
		if m, ok := f.system.(*actor.Terminated); ok {
			// The watch is answered, so a later loss of that node must not send a second Terminated.
			p.forget(m.Who.Address, f.target, m.Who.Id)
		}
		process.SendSystemMessage(pid, f.system)
		return
	}
	var envelope messages.Envelope
	if err := messages.FromPeer.Decode(f.payload, &envelope); err != nil {
		p.counters.UnknownEnvelopes.Add(1)
		return
	}
	if f.sender == nil {
		process.SendUserMessage(pid, &envelope)
		return
	}
	process.SendUserMessage(pid, &actor.MessageEnvelope{
		Message: &envelope, Sender: actor.NewPID(f.sender.Address, f.sender.Id),
	})
}

// Cut drops all messages from one node to another, including those in flight, until Heal. The other direction keeps
// working, but watches end on both sides.
func (w *World) Cut(from, to model.NodeID) {
	w.record(nil, string(from), "cut", string(to), nil)
	l := w.link(from, to)
	l.cut = true
	l.snap(0)
	w.linkLost(from, to)
}

// Partition cuts both directions.
func (w *World) Partition(a, b model.NodeID) {
	w.Cut(a, b)
	w.Cut(b, a)
}

// Isolate partitions a node from every other.
func (w *World) Isolate(id model.NodeID) {
	for _, n := range w.nodes {
		if n.id != id {
			w.Partition(id, n.id)
		}
	}
}

// Heal ends the cuts between two nodes. Messages sent during the cut stay lost.
func (w *World) Heal(a, b model.NodeID) {
	w.record(nil, string(a), "heal", string(b), nil)
	w.link(a, b).cut = false
	w.link(b, a).cut = false
}

// HealAll ends every cut.
func (w *World) HealAll() {
	for i, a := range w.nodes {
		for _, b := range w.nodes[i+1:] {
			w.Heal(a.id, b.id)
		}
	}
}

// SetChaos sets the fault probabilities of all links. The zero value turns the faults off.
func (w *World) SetChaos(c Chaos) { w.chaos = c }

// SetDelay gives one direction its own delay.
func (w *World) SetDelay(from, to model.NodeID, s Span) {
	s = Span{max(0, s.Min), max(0, s.Min, s.Max)}
	w.link(from, to).delay = &s
}

// snap breaks the connection. Messages in flight that are due after grace are lost.
func (l *link) snap(grace time.Duration) {
	l.bulk = nil
	l.breaks++
	l.grace = grace
}
