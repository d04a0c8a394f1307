package sim

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/bulk"
	"tiercel/messages"
)

// nic is a node's link to the switch. Each direction is one queue, which all connections share.
type nic struct{ in, out direction }

type direction struct {
	rate  int64         // bytes per second; 0: unlimited
	empty time.Duration // when the queue will be empty
	bytes int64
}

// SetBandwidth limits the node's link to bytesPerSecond in each direction; 0 removes the limit. Bulk messages over a
// limited link use the protocol of package bulk. Over other links they arrive whole, after the latency.
func (n *Node) SetBandwidth(bytesPerSecond int64) { n.SetBandwidths(bytesPerSecond, bytesPerSecond) }

// SetBandwidths is SetBandwidth with a limit for each direction.
func (n *Node) SetBandwidths(in, out int64) {
	n.nic.in.rate = in
	n.nic.out.rate = out
}

// SentBytes returns how many bytes the node has sent.
func (n *Node) SentBytes() int64 { return n.nic.out.bytes }

// Traffic implements runtime.Runtime.
func (p *process) Traffic() (in, out uint64) {
	return uint64(p.node.nic.in.bytes), uint64(p.node.nic.out.bytes)
}

func (c *nic) limited() bool { return c.in.rate+c.out.rate > 0 }

// enqueue returns when the bytes will have passed.
func (d *direction) enqueue(now time.Duration, bytes int) time.Duration {
	d.bytes += int64(bytes)
	d.empty = max(now, d.empty)
	if d.rate > 0 {
		d.empty += time.Duration(int64(bytes) * int64(time.Second) / d.rate)
	}
	return d.empty
}

// occupy queues bytes at the links of two nodes, and returns how long they take to pass both.
func (w *World) occupy(from, to *Node, bytes int) time.Duration {
	return max(from.nic.out.enqueue(w.now, bytes), to.nic.in.enqueue(w.now, bytes)) - w.now
}

// connection has the bulk lanes from one process to another. It ends when its link breaks.
type connection struct {
	link      *link
	from, to  *process
	sender    *bulk.Sender
	receivers [bulk.Lanes]bulk.Receiver
	sending   [bulk.Lanes]bool // a frame is in the queues of the links
	ticking   bool
}

// connect returns the connection to a node, and creates it if the node runs, the link is not cut, and either node has a
// limited bandwidth. Otherwise it may return nil, and bulk messages then travel like control messages.
func (p *process) connect(there *Node) *connection {
	if there == nil || there.proc == nil || p.dead {
		return nil
	}
	l := p.world.link(p.node.id, there.id)
	if l.bulk == nil && !l.cut && (p.node.nic.limited() || there.nic.limited()) {
		l.bulk = &connection{link: l, from: p, to: there.proc, sender: bulk.NewSender(p.world.options.FrameBytes)}
	}
	return l.bulk
}

// CancelBulk implements runtime.Host.
func (p *process) CancelBulk(to, sender *actor.PID, request uint64) {
	if c := p.connect(p.world.at(to.Address)); c != nil {
		c.sender.Cancel(sender.Id, request)
		c.flush()
	}
}

// Transfers implements runtime.Runtime.
func (p *process) Transfers() (transfers []runtime.Transfer) {
	for _, n := range p.world.nodes {
		if l := p.world.links[route{p.node.id, n.id}]; l != nil && l.bulk != nil {
			t := l.bulk.sender.Stats()
			t.Address = n.address
			transfers = append(transfers, t)
		}
	}
	return transfers
}

// push queues a message. As on a live node, its content is read only when its frames are sent.
func (c *connection) push(f *frame) {
	m := bulk.Message(f.to, f.sender, f.bulk.Share())
	if _, ok := c.sender.Push(m, c.from.Now()); !ok {
		c.from.counters.LinkOverflows.Add(1)
	}
	c.flush()
}

// after runs fn in a process, unless the connection ends first.
func (c *connection) after(p *process, d time.Duration, fn func()) {
	p.push(d, func() {
		if c.link.bulk == c {
			fn()
		}
	})
}

// flush sends a frame on each idle lane.
func (c *connection) flush() {
	for on := range bulk.Lanes {
		if c.sending[on] {
			continue
		}
		if f := c.sender.Next(on); f != nil {
			c.sending[on] = true
			// A frame takes at least a nanosecond, even if neither of the two directions that it passes is limited.
			c.after(c.to, 1+c.from.world.occupy(c.from.node, c.to.node, proto.Size(f)), func() { c.receive(on, f) })
		}
	}
	if !c.ticking && c.sender.Busy() {
		c.ticking = true
		c.after(c.from, bulk.TickEvery, c.tick)
	}
}

func (c *connection) tick() {
	// A stalled lane ends the whole connection, with its queued messages. The next message creates a new one.
	if c.ticking = false; len(c.sender.Tick(c.from.Now())) > 0 {
		c.link.bulk = nil
		return
	}
	c.flush()
}

// receive handles a frame that has passed the queues. Its effects follow after the latency.
func (c *connection) receive(on bulk.Lane, f *messages.BulkFrame) {
	w := c.from.world
	back := w.link(c.to.node.id, c.from.node.id)
	m, ack, err := c.receivers[on].Receive(f)
	if err != nil {
		panic(err)
	}
	if m != nil {
		arrived := &frame{target: m.Target, payload: wire(m.Envelope), name: m.Envelope.Type}
		if m.SenderPath != "" {
			arrived.sender = actor.NewPID(m.SenderAddress, m.SenderPath)
		}
		// The frames have already waited in the queues, so only the latency is left.
		c.from.schedule(c.link, c.to.node.id, arrived, 0)
	}
	if ack != nil {
		c.after(c.to, w.draw(w.delayOf(c.link)), func() {
			bulk.Notify(c.to.system, f.Ping.Replying)
			if back.bulk != nil && len(f.Ping.Cancelled) > 0 {
				back.bulk.sender.DropReplies(f.Ping.Cancelled)
			}
			// The acknowledgement travels in the other direction, so a cut there stalls this connection, too.
			if !back.cut {
				c.after(c.from, w.occupy(c.to.node, c.from.node, proto.Size(ack))+w.draw(w.delayOf(back)), func() {
					bulk.Notify(c.from.system, c.sender.Acknowledged(on, ack))
				})
			}
		})
	}
	// The next frame is an event of the sender, so a paused sender sends none.
	c.after(c.from, 0, func() {
		c.sending[on] = false
		c.flush()
	})
}
