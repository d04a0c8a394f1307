package procs

import (
	"net"
	"slices"
	"sync/atomic"
	"time"
)

// Line is the network between two sites: a TCP proxy in front of each node of a cluster. It has no loss and no
// congestion.
type Line struct {
	// Servers are the URLs at which the nodes are reached through the line.
	Servers []string

	delay     time.Duration
	listeners []net.Listener
	cut       atomic.Bool
	bytes     atomic.Int64
}

// Each direction of a connection has at most 4 MiB in flight, like a TCP window.
const (
	lineChunkBytes = 64 << 10
	lineChunks     = 64
)

// NewLine returns a line to the nodes of a cluster.
func NewLine(c *Cluster, roundTrip time.Duration) (*Line, error) {
	l := &Line{delay: roundTrip / 2}
	for _, n := range c.Nodes {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			l.Close()
			return nil, err
		}
		l.listeners = append(l.listeners, listener)
		l.Servers = append(l.Servers, c.Access().URL(listener.Addr().String()))
		go l.accept(listener, n.HTTP)
	}
	return l, nil
}

// Cut drops everything silently, until Heal.
func (l *Line) Cut() { l.cut.Store(true) }

// Heal ends a cut, and the connections that have lost data in it.
func (l *Line) Heal() { l.cut.Store(false) }

// Bytes returns how much has crossed the line, in both directions.
func (l *Line) Bytes() int64 { return l.bytes.Load() }

// Close stops accepting. Connections end with the processes at their ends.
func (l *Line) Close() {
	l.Heal()
	for _, listener := range l.listeners {
		_ = listener.Close() // nothing is left to do with it
	}
}

func (l *Line) accept(listener net.Listener, address string) {
	for {
		near, err := listener.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", address)
		if err != nil {
			_ = near.Close() // the node is down
			continue
		}
		go l.carry(near, far)
		go l.carry(far, near)
	}
}

func (l *Line) carry(from, to net.Conn) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, lineChunks)
	go func() {
		defer close(chunks)
		for buf := make([]byte, lineChunkBytes); ; {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			chunks <- chunk{slices.Clone(buf[:n]), time.Now().Add(l.delay)}
		}
	}()
	for c := range chunks {
		time.Sleep(time.Until(c.due))
		// This chunk is lost, so the stream cannot continue. A connection that is idle during the cut survives it.
		if l.cut.Load() {
			break
		}
		if _, err := to.Write(c.data); err != nil {
			break
		}
		l.bytes.Add(int64(len(c.data)))
	}
	// Closing now would reveal the cut to both ends. Keep the connection silent until Heal.
	for l.cut.Load() {
		time.Sleep(50 * time.Millisecond)
	}
	// The other direction may have closed them.
	_ = from.Close()
	_ = to.Close()
	for range chunks { // lets the reader end
	}
}
