package connection

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"tiercel/cluster/pace"
	"tiercel/internal/env"
)

const (
	// inflowBytes is how much a connection reads before its window is managed.
	inflowBytes = 64 << 10
	// A connection is released after idleSamples in a row with less than trickleBytes.
	idleSamples  = int(time.Second / pace.WindowsEvery)
	trickleBytes = 1 << 10
)

// Windows applies pace.Windows to the connections on which a node receives content, from clients and from other nodes.
// The zero value is ready for use.
type Windows struct {
	// Waits receives the time for which connections have a limit. Set it before the first connection.
	Waits pace.Waits

	sampled sampled[*inflow]
}

// inflow is the receiving side of a connection.
type inflow struct {
	read    atomic.Int64 // bytes since it was last released
	tracked atomic.Bool
	peer    bool // it is from another node

	// Owned by Windows.Run while the connection is tracked.
	conn  net.Conn
	host  string
	state receiveState
	idle  int // samples
	limit int
}

// receiveState is what the kernel knows about the receiving side of a socket.
type receiveState struct {
	bytes        uint64
	segmentBytes int
	roundTrip    time.Duration // the lowest
	queue        time.Duration // by how much the recent round trips exceed that
}

// Manage returns c with a managed receive window. It is for connections that do not come from a Listener.
func (w *Windows) Manage(c net.Conn) net.Conn {
	return &managedConn{Conn: c, windows: w, inflow: inflow{peer: true}}
}

type managedConn struct {
	net.Conn
	windows *Windows
	inflow  inflow
}

func (c *managedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.windows.received(c.Conn, &c.inflow, n)
	return n, err
}

// received counts a read, and tracks the connection unless its peer is on this host. w may be nil.
// A connection from this host stays marked as tracked, so that it is not examined again.
func (w *Windows) received(c net.Conn, f *inflow, bytes int) {
	if w == nil || f.read.Add(int64(bytes)) < inflowBytes || f.tracked.Swap(true) || onSameHost(c) {
		return
	}
	f.conn = c
	f.state = receiveStateOf(c)
	f.idle = 0
	f.host, _, _ = net.SplitHostPort(c.RemoteAddr().String()) // it is a TCP address
	w.sampled.add(f)
}

// Run manages the windows until ctx ends.
func (w *Windows) Run(ctx context.Context, e env.Env) error { return w.sampled.run(ctx, e, w.adjust) }

// adjust sets the windows after each sample, while content arrives.
func (w *Windows) adjust(ctx context.Context, e env.Env) {
	var rule pace.Windows
	last := e.Now()
	for w.sampled.next(ctx, e, pace.WindowsEvery) {
		now := e.Now()
		for _, f := range w.sampled.active {
			if f.limit > 0 {
				w.Waits.Add(pace.InboundLink, 1, now.Sub(last))
			}
		}
		w.sampled.active = adjustWindows(&rule, w.sampled.active, now.Sub(last))
		last = now
	}
}

// adjustWindows takes one sample and sets the windows. It returns the connections that are still active.
func adjustWindows(rule *pace.Windows, flows []*inflow, elapsed time.Duration) []*inflow {
	rates := make([]float64, len(flows))
	// client becomes the highest rate of any connection that is not from another node.
	client := 0.0
	roundTrips := make(map[string]time.Duration) // by host: a connection that opened on a full link measures too much
	sharedQueue := time.Hour                     // the shortest of any active connection
	for i, f := range flows {
		// A closed socket has no state. It keeps the last one, and is released as idle.
		s := cmp.Or(receiveStateOf(f.conn), f.state)
		f.idle++
		if s.bytes-f.state.bytes >= trickleBytes {
			f.idle = 0
			sharedQueue = min(sharedQueue, s.queue)
		}
		rates[i] = float64(s.bytes-f.state.bytes) / elapsed.Seconds()
		f.state = s
		if !f.peer {
			client = max(client, rates[i])
		}
		roundTrips[f.host] = min(s.roundTrip, cmp.Or(roundTrips[f.host], s.roundTrip))
	}
	*rule = rule.Next(rates, client)
	return slices.DeleteFunc(flows, func(f *inflow) bool {
		if f.idle < idleSamples {
			// The delay that all connections have is on this node's link. The excess of one is elsewhere on its path.
			f.setLimit(rule.Limit(roundTrips[f.host], f.state.queue-sharedQueue, f.state.segmentBytes))
			return false
		}
		f.release()
		return true
	})
}

func (f *inflow) release() {
	f.setLimit(0)
	f.read.Store(0)
	f.tracked.Store(false)
}

// setLimit also repeats an unchanged limit, because the kernel overwrites it when it enlarges the receive buffer.
func (f *inflow) setLimit(limit int) {
	if limit != 0 || f.limit != 0 {
		f.limit = limit
		limitWindow(f.conn, limit)
	}
}
