package connection

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
)

// Version 2 of the PROXY protocol: https://www.haproxy.org/download/2.6/doc/proxy-protocol.txt, section 2.2.
const (
	proxySignature           = "\r\n\r\n\x00\r\nQUIT\n"
	proxyFixedBytes          = 16 // signature, command, family, and the length of the rest; no HTTP request is shorter
	proxyLocal, proxyRelayed = 0x20, 0x21
	proxyTCP4, proxyTCP6     = 0x11, 0x21
)

var errProxyHeader = errors.New("the PROXY header does not name a TCP client")

// balancerConn is a connection from the address of a load balancer. Its first Read removes a PROXY header, if there is
// one. So the wait for the header has the deadline of the first request, and does not block Accept.
type balancerConn struct {
	net.Conn
	identified func(client *net.TCPAddr) // called by the first Read, with the result of readProxyHeader

	started bool
	unread  []byte
	err     error
}

// isBalancer reports whether an address may send a PROXY header.
func (l *Listener) isBalancer(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return ok && slices.ContainsFunc(l.limits.Balancers, func(p netip.Prefix) bool {
		return p.Contains(tcp.AddrPort().Addr().Unmap().WithZone(""))
	})
}

func (c *balancerConn) Read(p []byte) (int, error) {
	if !c.started {
		c.started = true
		var client *net.TCPAddr
		if client, c.unread, c.err = readProxyHeader(c.Conn); c.err == nil {
			c.identified(client)
		}
	}
	if c.err == nil && len(c.unread) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, c.err
}

// readProxyHeader returns the client, or nil if that is on the balancer's machine. The connection then keeps the
// balancer's address. If r does not begin with a header, it returns the bytes that it has read.
func readProxyHeader(r io.Reader) (client *net.TCPAddr, unread []byte, _ error) {
	fixed := make([]byte, proxyFixedBytes)
	if _, err := io.ReadFull(r, fixed); err != nil {
		return nil, nil, err
	}
	if string(fixed[:len(proxySignature)]) != proxySignature {
		return nil, fixed, nil
	}
	// The rest has two addresses and two ports, each with the client's first, and then optional fields.
	command := fixed[12]
	family := fixed[13]
	rest := make([]byte, binary.BigEndian.Uint16(fixed[14:]))
	if _, err := io.ReadFull(r, rest); err != nil || command == proxyLocal { // such as a health check
		return nil, nil, err
	}
	size := map[byte]int{proxyTCP4: net.IPv4len, proxyTCP6: net.IPv6len}[family]
	if command != proxyRelayed || size == 0 || len(rest) < 2*size+4 {
		return nil, nil, errProxyHeader
	}
	ip := net.IP(slices.Clone(rest[:size]))
	switch {
	// In bucket policies, 0.0.0.0 is the source address of the requests of a link to another cluster.
	case ip.IsUnspecified(): // bucket policies would take it for a link
		return nil, nil, errProxyHeader
	case ip.IsLoopback(): // the balancer's loopback must not get the trust of ours
		return nil, nil, nil
	}
	return &net.TCPAddr{IP: ip, Port: int(binary.BigEndian.Uint16(rest[2*size:]))}, nil, nil
}

// identified records the client of a balancer's connection, and applies the limit of its address.
func (c *Conn) identified(client *net.TCPAddr) {
	c.client.Store(client)
	l := c.owner
	l.mu.Lock()
	defer l.mu.Unlock()
	// The connection may have been evicted meanwhile, or be a refused one that was never registered.
	if _, open := l.open[c]; open {
		c.source = SourceOf(c.RemoteAddr())
		l.makeRoomFor(c.source)
		l.addUnknown(c)
	}
}

// RemoteAddr returns the address of the client, also behind a load balancer. The socket's peer is c.Conn.RemoteAddr.
func (c *Conn) RemoteAddr() net.Addr {
	if c.Relayed() {
		return c.client.Load()
	}
	return c.Conn.RemoteAddr()
}

// Relayed reports whether RemoteAddr comes from a PROXY header. c may be nil.
func (c *Conn) Relayed() bool { return c != nil && c.client.Load() != nil }
