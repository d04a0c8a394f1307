package live

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// Limits of the connections whose peer has not proved to be a node. handshakeTimeout limits their duration.
const (
	maxUnverified      = 512
	maxUnverifiedBytes = 128 << 10
)

var errUnverifiedBytes = errors.New("the peer has sent too much before its authentication")

// unverified has those connections. A new one is never rejected, because it may be a peer's. Instead, the source with
// the most connections loses its oldest.
type unverified struct {
	mu       sync.Mutex
	conns    []*unverifiedConn // oldest first
	bySource map[netip.Addr]int
}

// unverifiedConn limits the bytes that are read until it is released.
type unverifiedConn struct {
	net.Conn
	source   netip.Addr
	read     int
	released bool
}

// Read implements net.Conn.
func (c *unverifiedConn) Read(p []byte) (int, error) {
	if c.released {
		return c.Conn.Read(p)
	}
	if c.read >= maxUnverifiedBytes {
		return 0, errUnverifiedBytes
	}
	n, err := c.Conn.Read(p[:min(len(p), maxUnverifiedBytes-c.read)])
	c.read += n
	return n, err
}

func (u *unverified) add(conn net.Conn) *unverifiedConn {
	from, _ := netip.ParseAddrPort(conn.RemoteAddr().String()) // all other addresses count as one source
	c := &unverifiedConn{Conn: conn, source: from.Addr()}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.bySource == nil {
		u.bySource = map[netip.Addr]int{}
	}
	u.conns = append(u.conns, c)
	u.bySource[c.source]++
	if len(u.conns) > maxUnverified {
		// MaxFunc returns the first of equal elements, which is the oldest.
		evicted := slices.MaxFunc(u.conns, func(a, b *unverifiedConn) int {
			return u.bySource[a.source] - u.bySource[b.source]
		})
		u.remove(evicted)
		_ = evicted.Close() // its handshake reports the error
	}
	return c
}

// release ends the limits of a connection. Only its reader may call it.
func (u *unverified) release(c *unverifiedConn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	c.released = true
	u.remove(c)
}

func (u *unverified) remove(c *unverifiedConn) {
	if i := slices.Index(u.conns, c); i >= 0 {
		u.conns = slices.Delete(u.conns, i, i+1)
		u.bySource[c.source]--
		if u.bySource[c.source] == 0 {
			delete(u.bySource, c.source)
		}
	}
}
