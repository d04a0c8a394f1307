package connection

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"

	"tiercel/httpapi/backend"
	"tiercel/httpapi/meters"
)

// tricklingConn comes from 10.0.0.9, and delivers one byte at a time.
type tricklingConn struct {
	net.Conn
	in *bytes.Buffer
}

func (c tricklingConn) Read(p []byte) (int, error) { return c.in.Read(p[:1]) }
func (tricklingConn) RemoteAddr() net.Addr         { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 9), Port: 9} }

func TestProxyHeader_NamesTheClientOnlyForABalancer(t *testing.T) {
	const request, peer = "GET / HTTP/1.1\r\n\r\n", "10.0.0.9:9"
	header := func(kind, client, options string) string {
		ip := string(netip.MustParseAddr(client).AsSlice())
		rest := ip + string(make([]byte, len(ip))) + "\x00\x07\x00\x50" + options
		return proxySignature + kind + string([]byte{0, byte(len(rest))}) + rest
	}
	read := func(balancer, sent string) (remote, content string, _ error) {
		limits := backend.Config{Balancers: []netip.Prefix{netip.MustParsePrefix(balancer)}}.WithDefaults()
		c := NewListener(nil, &limits, meters.New(prometheus.NewRegistry()), nil).
			Admit(tricklingConn{in: bytes.NewBufferString(sent)})
		all, err := io.ReadAll(c)
		return c.RemoteAddr().String(), string(all), err
	}
	usual := header("\x21\x11", "192.0.2.1", "")
	for name, c := range map[string]struct{ header, remote, content string }{
		"IPv4":               {usual, "192.0.2.1:7", request},
		"IPv6 with options":  {header("\x21\x21", "fd00::1", "\x04\x00\x01x"), "[fd00::1]:7", request},
		"a second header":    {header("\x21\x11", "192.0.2.2", "") + usual, "192.0.2.2:7", usual + request},
		"a direct call":      {"", peer, request},
		"a health check":     {header("\x20\x11", "192.0.2.1", ""), peer, request},
		"loopback":           {header("\x21\x11", "127.0.0.1", ""), peer, request},
		"mapped loopback":    {header("\x21\x21", "::ffff:127.0.0.1", ""), peer, request},
		"a link's address":   {header("\x21\x11", "0.0.0.0", ""), peer, ""},
		"another version":    {header("\x31\x11", "192.0.2.1", ""), peer, ""},
		"an unknown family":  {header("\x21\x00", "192.0.2.1", ""), peer, ""},
		"too short for IPv6": {header("\x21\x21", "192.0.2.1", ""), peer, ""},
		"cut off":            {proxySignature + "\x21\x11\xff\xff", peer, ""},
	} {
		remote, content, err := read("10.0.0.8/31", c.header+request)
		assert.Equal(t, []any{c.remote, c.content, c.content == ""}, []any{remote, content, err != nil}, name)
		remote, content, _ = read("10.0.0.8/32", c.header+request)
		assert.Equal(t, []string{peer, c.header + request}, []string{remote, content}, "%s from a stranger", name)
	}
}
