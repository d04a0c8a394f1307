package live

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/bulk"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// bulks are the peers of the bulk transport, by address.
type bulks struct {
	mu       sync.Mutex
	byAddr   map[string]*bulkPeer
	ended    bool
	accepted sync.Map     // its keys are the net.Conn of the peers' lanes
	paused   atomic.Int32 // lanes that wait for a back-off to end
	wg       sync.WaitGroup
}

// bulkPeer runs a bulk.Sender.
type bulkPeer struct {
	node    *Node
	address string
	cancel  context.CancelFunc
	lanes   [bulk.Lanes]*bulkLane

	mu      sync.Mutex
	sender  *bulk.Sender
	ticking bool
}

// SendBulk implements runtime.Host. It releases the body of a ReadExtentReply once that is sent.
func (n *Node) SendBulk(to, sender *actor.PID, msg proto.Message) {
	p := n.bulkPeer(to.Address)
	if p == nil {
		n.countDrop(&n.counters.UnreachablePeers, to.Address, "no network or no address")
		return
	}
	envelope, err := runtime.SealBulk(n, msg)
	if err != nil {
		runtime.Refuse(n, to, err)
		return
	}
	// For any other message the body is nil, and nothing is released.
	read, _ := msg.(*messages.ReadExtentReply)
	p.mu.Lock()
	on, queued := p.sender.PushOwned(bulk.Message(to, sender, envelope), read.GetBody(), time.Now())
	p.keepTicking()
	p.mu.Unlock()
	signal(p.lanes[on].wake)
	if !queued {
		n.countDrop(&n.counters.LinkOverflows, to.Address, "its bulk lane does not keep up")
	}
}

// CancelBulk implements runtime.Host.
func (n *Node) CancelBulk(to, sender *actor.PID, request uint64) {
	if p := n.bulkPeer(to.Address); p != nil {
		p.update(func() { p.sender.Cancel(sender.Id, request) })
	}
}

// Transfers implements runtime.Runtime.
func (n *Node) Transfers() (transfers []runtime.Transfer) {
	n.bulks.mu.Lock()
	defer n.bulks.mu.Unlock()
	for address, p := range n.bulks.byAddr {
		p.mu.Lock()
		t := p.sender.Stats()
		p.mu.Unlock()
		t.Address = address
		transfers = append(transfers, t)
	}
	slices.SortFunc(transfers, func(a, b runtime.Transfer) int { return cmp.Compare(a.Address, b.Address) })
	return transfers
}

// bulkPeer returns the peer at an address, or nil if nothing can be sent.
func (n *Node) bulkPeer(address string) *bulkPeer {
	b := &n.bulks
	b.mu.Lock()
	defer b.mu.Unlock()
	// remote is nil on a node without a network, and silent is set once the node has halted or closes its network. The
	// address is empty for an unknown node.
	if b.ended || n.remote == nil || address == "" || n.silent.Load() {
		return nil
	}
	if p := b.byAddr[address]; p != nil {
		return p
	}
	if b.byAddr == nil {
		b.byAddr = make(map[string]*bulkPeer)
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &bulkPeer{node: n, address: address, cancel: cancel, sender: bulk.NewSender(bulk.FrameBytes)}
	for on := range bulk.Lanes {
		p.lanes[on] = &bulkLane{
			bulkPeer: p, on: on, wake: make(chan struct{}, 1), back: make(chan struct{}, 1), sever: func(error) {},
		}
		b.wg.Go(func() { p.lanes[on].run(ctx) })
	}
	b.byAddr[address] = p
	return p
}

// find returns the peer at an address, or nil if nothing was ever sent to it.
func (b *bulks) find(address string) *bulkPeer {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.byAddr[address]
}

// update changes the sender, and wakes the lanes.
func (p *bulkPeer) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.keepTicking()
	for _, l := range p.lanes {
		signal(l.wake)
	}
}

// keepTicking schedules the next tick if one is needed. p.mu is held.
func (p *bulkPeer) keepTicking() {
	if p.ticking || !p.sender.Busy() || p.node.silent.Load() {
		return
	}
	p.ticking = true
	time.AfterFunc(bulk.TickEvery, func() {
		p.update(func() {
			p.ticking = false
			for _, on := range p.sender.Tick(time.Now()) {
				p.lanes[on].sever(errStalled)
			}
		})
	})
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// isBack ends the back-off of the lanes to an address, if there is one.
func (b *bulks) isBack(address string) {
	if b.paused.Load() == 0 {
		return // fast path: this runs for every message
	}
	if p := b.find(address); p != nil {
		for _, l := range p.lanes {
			signal(l.back)
		}
	}
}

// stopBulk ends every lane and waits for its goroutine.
func (n *Node) stopBulk() {
	b := &n.bulks
	b.mu.Lock()
	b.ended = true
	for _, p := range b.byAddr {
		p.cancel()
	}
	for raw := range b.accepted.Range {
		_ = raw.(net.Conn).Close() // it may have ended already
	}
	b.mu.Unlock()
	b.wg.Wait()
}

// acceptLane serves the lane of a peer in the background, until it fails or the node stops. conn is raw, or TLS on it.
// bound is the node that the peer's certificate names, or "".
func (n *Node) acceptLane(raw, conn net.Conn, bound model.NodeID) {
	b := &n.bulks
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ended {
		// Nothing was sent.
		_ = raw.Close()
		_ = conn.Close()
		return
	}
	b.accepted.Store(raw, nil)
	b.wg.Go(func() {
		// carry always ends with an error. Only a malformed frame or an incompatible version counts as a refusal; the
		// rest are mostly connections that have ended.
		if err := n.carry(raw, newWire(conn), bound); model.CodeOf(err) == model.CodeCorrupt ||
			model.ReasonOf(err) == model.ReasonFormat {
			n.countDrop(&n.counters.RefusedFrames, raw.RemoteAddr().String(), err.Error())
		}
		b.accepted.Delete(raw)
		// The peer notices by itself what was lost.
		_ = raw.Close()
		_ = conn.Close()
	})
}

// carry greets the peer of an accepted lane, and then receives its frames until an error occurs.
func (n *Node) carry(raw net.Conn, w *wire, bound model.NodeID) error {
	// The port accepts connections before startMember has returned.
	<-n.started
	handshake := time.AfterFunc(handshakeTimeout, func() { _ = raw.Close() })
	from, err := w.greet(n.Address())
	handshake.Stop()
	for receiver := (&bulk.Receiver{}); err == nil; {
		err = n.receiveFrame(from, bound, w, receiver)
	}
	return err
}

func (n *Node) receiveFrame(from string, bound model.NodeID, w *wire, receiver *bulk.Receiver) error {
	f := &messages.BulkFrame{}
	bytes, err := w.read(f)
	if err != nil {
		return err
	}
	// This is checked for each frame, because the peer may be removed while the connection lasts.
	if err := n.checkMember(bound); err != nil {
		return err
	}
	ping := f.Ping
	complete, ack, err := receiver.ReceiveFrom(f, w.r, bytes)
	if complete != nil {
		// With a certificate that names a node, the peer may send only in that node's name.
		if err := n.checkOrigin(bound, complete.Envelope); err != nil {
			return err
		}
		n.deliverBulk(complete)
	}
	// Only a ping is acknowledged. A halted node sends nothing, so that its peer does not take it for alive.
	if ack == nil || n.silent.Load() {
		return err
	}
	n.onPing(from, ping)
	return errors.Join(w.add(ack, nil), w.flush())
}

// onPing tells local requesters that the peer is still sending their replies, and drops the replies that the peer has
// cancelled. The peer chooses the paths, so protoactor's own actors are filtered out.
func (n *Node) onPing(from string, ping *messages.BulkPing) {
	bulk.Notify(n.system, slices.DeleteFunc(ping.Replying, func(r *messages.Requests) bool {
		return infrastructure(r.Actor)
	}))
	if p := n.bulks.find(from); p != nil && len(ping.Cancelled) > 0 {
		p.update(func() { p.sender.DropReplies(ping.Cancelled) })
	}
}

// deliverBulk passes a complete message to its actor. Like screen, it refuses messages to protoactor's own actors, and
// those that name this node as their sender.
func (n *Node) deliverBulk(f *messages.BulkFrame) {
	if infrastructure(f.Target) || f.SenderAddress == n.system.Address() {
		n.countDrop(&n.counters.RefusedFrames, f.SenderAddress, "bulk frame to "+f.Target)
		return
	}
	process, _ := n.system.ProcessRegistry.GetLocal(f.Target) // dead letters, if there is no such actor
	pid := n.system.NewLocalPID(f.Target)
	if f.SenderAddress == "" {
		process.SendUserMessage(pid, f.Envelope)
		return
	}
	process.SendUserMessage(pid, &actor.MessageEnvelope{
		Message: f.Envelope, Sender: actor.NewPID(f.SenderAddress, f.SenderPath),
	})
}
