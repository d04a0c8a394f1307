package live

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
)

// link is what this node knows of the connection to one address.
//
//	idle ── first send ──▶ connecting ──▶ up ──▶ lost
//	                           ▲  └────────────▶  │
//	                           └── after retryAt ─┘
type link struct {
	address     string
	queued      atomic.Int64  // bytes handed over and not yet written
	lost        atomic.Uint64 // number of lost connections
	retryAt     atomic.Int64  // Unix nanoseconds; nothing is sent before; 0: no failure
	lostAt      atomic.Int64  // Unix nanoseconds
	lastInbound atomic.Int64  // Unix nanoseconds of the peer's last message while disconnected
	up          atomic.Bool
	back        chan struct{} // signals that the peer is back, which ends a back-off

	mu       sync.Mutex
	failures int    // in a row
	mismatch string // last mismatch of TLS or format logged since the link was up
	// unreached counts consecutive failures to connect while messages from the peer were arriving.
	unreached int
	cancel    context.CancelFunc
}

func (n *Node) link(address string) *link {
	if l, ok := n.links.Load(address); ok {
		return l.(*link)
	}
	l, _ := n.links.LoadOrStore(address, &link{address: address, back: make(chan struct{}, 1)})
	return l.(*link)
}

// Connected reports whether this node has a connection to another node now.
func (n *Node) Connected(node model.NodeID) bool {
	l, ok := n.links.Load(n.AddressOf(node))
	return ok && l.(*link).up.Load()
}

// usable reports whether a send may be tried now.
func (l *link) usable() bool {
	at := l.retryAt.Load()
	return at == 0 || time.Now().UnixNano() >= at
}

// isBack ends the back-off for an address, because a message has arrived from it. Otherwise the replies to the first
// requests of a restarted peer would be lost.
func (n *Node) isBack(address string) {
	v, ok := n.links.Load(address)
	if !ok {
		return
	}
	// Wait at least firstRetry: if only our direction is broken, every incoming message gets here.
	if l := v.(*link); !l.usable() && time.Now().UnixNano()-l.lostAt.Load() >= int64(firstRetry) {
		l.retryAt.Store(0)
		select {
		case l.back <- struct{}{}:
		default:
		}
	}
	n.bulks.isBack(address)
}

// reserve adds size bytes to the queue's count, and reports whether they fit within limit.
func (l *link) reserve(size int, limit int64) bool {
	if l.queued.Add(int64(size)) <= limit {
		return true
	}
	l.queued.Add(int64(-size))
	return false
}

// written subtracts size from the queue's count. It stops at zero, because a lost connection resets the count.
func (l *link) written(size int) {
	for {
		queued := l.queued.Load()
		if l.queued.CompareAndSwap(queued, max(0, queued-int64(size))) {
			return
		}
	}
}

// connecting remembers how to break the connection.
func (l *link) connecting(cancel context.CancelFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cancel = cancel
}

// sever breaks the connection, if there is one.
func (l *link) sever() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cancel != nil {
		l.cancel()
	}
}

func (n *Node) linkUp(l *link) {
	l.mu.Lock()
	l.failures = 0
	l.mismatch = ""
	l.unreached = 0
	l.mu.Unlock()
	l.retryAt.Store(0)
	l.up.Store(true)
	n.log.Info("peer link up", slog.String("address", l.address))
}

// linkLost begins the back-off and tells the watchers. It returns the back-off.
func (n *Node) linkLost(l *link, cause error) time.Duration {
	l.mu.Lock()
	backoff := min(firstRetry<<min(l.failures, 10), longestRetry)
	l.failures++
	first := l.failures == 1
	now := time.Now()
	// This compares with the previous lostAt, so it must come before that is replaced.
	n.countOneWay(l, now)
	l.mu.Unlock()
	l.lostAt.Store(now.UnixNano())
	l.retryAt.Store(now.Add(backoff).UnixNano())
	l.up.Store(false)
	// The messages that protoactor had queued are lost with the connection.
	l.queued.Store(0)
	l.lost.Add(1)
	// Only the first failure in a row is logged. A silent node is stopping or has halted, and breaks its connections
	// itself.
	if first && !n.silent.Load() {
		n.log.Warn("peer link lost", slog.String("address", l.address), slog.Any("error", cause))
	}
	n.logMismatch(l, cause)
	// A node that was removed from the cluster gets no messages, and learns of it from this error.
	n.haltIfRemoved(cause)
	n.endWatches(l.address)
	return backoff
}

// Stats are the counters of a node, for metrics. All but LinksUp, QueuedBytes
// and PendingAsks only grow.
type Stats struct {
	Panics, Restarts, Escalations        uint64
	StaleTimers, StaleResults            uint64
	DeadLetters                          uint64
	UnknownEnvelopes, StaleIncarnations  uint64
	Misdirected                          uint64
	OversizeMessages, UnsendableMessages uint64
	UnreachablePeers, LinkOverflows      uint64
	RefusedFrames                        uint64
	LinksLost, LateReplies               uint64
	LinksUp, PendingAsks                 int
	QueuedBytes                          int64
}

// Stats returns the counters. They are not read atomically as a set.
func (n *Node) Stats() Stats {
	c := &n.counters
	s := Stats{
		Panics: c.Panics.Load(), Restarts: c.Restarts.Load(), Escalations: c.Escalations.Load(),
		StaleTimers: c.StaleTimers.Load(), StaleResults: c.StaleResults.Load(),
		DeadLetters:      c.DeadLetters.Load(),
		UnknownEnvelopes: c.UnknownEnvelopes.Load(), StaleIncarnations: c.StaleIncarnations.Load(),
		Misdirected:      c.Misdirected.Load(),
		OversizeMessages: c.OversizeMessages.Load(), UnsendableMessages: c.UnsendableMessages.Load(),
		UnreachablePeers: c.UnreachablePeers.Load(), LinkOverflows: c.LinkOverflows.Load(),
		RefusedFrames: c.RefusedFrames.Load(),
		LateReplies:   n.edge.late.Load(), PendingAsks: n.edge.pending(),
	}
	n.links.Range(func(_, v any) bool {
		l := v.(*link)
		s.LinksLost += l.lost.Load()
		s.QueuedBytes += l.queued.Load()
		if l.up.Load() {
			s.LinksUp++
		}
		return true
	})
	return s
}

// countDrop counts a message that was not sent, and logs some of them.
func (n *Node) countDrop(c *atomic.Uint64, address, why string) {
	if count, log := runtime.Count(c); log {
		n.log.Warn("messages to a peer dropped", slog.String("address", address), slog.String("reason", why),
			slog.Uint64("count", count))
	}
}
