package live

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"google.golang.org/grpc/credentials"
)

// demux takes from gRPC the connections to the RPC port that are not its own. It passes bulk lanes to the node, and
// answers HTTP/1 requests with the correct URL. Otherwise such a client would get a few bytes of HTTP/2 and retry.
type demux struct {
	credentials.TransportCredentials
	node *Node
}

// Limits on the time and the bytes spent draining a stray client's request.
const (
	strayLinger  = 500 * time.Millisecond
	strayDrained = 1 << 20
)

var errStray = errors.New("the connection is of a client, not of a node")

// ServerHandshake implements credentials.TransportCredentials.
func (s *demux) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn := raw
	if s.node.config.WrapAccepted != nil {
		conn = s.node.config.WrapAccepted(raw)
	}
	// Until the handshake ends, the peer may be anybody, so its connections and bytes are limited.
	limited := s.node.unverified.add(conn)
	peeked := peek(limited)
	// A node always sends at least four bytes first, with or without TLS.
	if begin, err := peeked.r.Peek(4); err == nil && strayMethods[string(begin)] {
		// The answer bypasses the wrappers: it needs CloseWrite, and drains more bytes than their limit allows.
		s.answer(raw)
		s.node.unverified.release(limited)
		return nil, nil, errStray
	}
	var below net.Conn = peeked
	if s.node.config.TLS != nil {
		below = tlsBuffers.Wrap(peeked)
	}
	secured, info, err := s.TransportCredentials.ServerHandshake(below)
	s.node.unverified.release(limited)
	if err != nil {
		_ = below.Close() // gRPC closes only raw, which would not return a buffer
		return nil, nil, err
	}
	// Bulk lanes and gRPC share the port and the TLS settings. Only the first bytes inside TLS tell them apart.
	peeked = peek(secured)
	if begin, err := peeked.r.Peek(len(laneMagic)); err == nil && string(begin) == laneMagic {
		s.node.acceptLane(conn, peeked, s.node.boundTo(info))
		// With this error, gRPC leaves the connection open.
		return nil, nil, credentials.ErrConnDispatched
	}
	return peeked, info, nil
}

// Clone implements credentials.TransportCredentials.
func (s *demux) Clone() credentials.TransportCredentials {
	return &demux{TransportCredentials: s.TransportCredentials.Clone(), node: s.node}
}

// strayMethods are the first four bytes of the requests that clients send.
var strayMethods = map[string]bool{
	"GET ": true, "HEAD": true, "PUT ": true, "POST": true, "DELE": true, "OPTI": true, "PATC": true,
}

func (s *demux) answer(raw net.Conn) {
	message := "this is the port for nodes (--rpc); use that for clients (--http)"
	if s.node.config.HTTP != "" {
		message = "this is the port for nodes; use " + s.node.config.HTTP
	}
	body, err := json.Marshal(map[string]any{
		"error": map[string]string{"code": "invalid_argument", "message": message},
	})
	if err != nil {
		return
	}
	// Best effort: the connection is closed either way.
	_, _ = fmt.Fprintf(raw, "HTTP/1.1 421 Misdirected Request\r\nContent-Type: application/json\r\nConnection: "+
		"close\r\nContent-Length: %d\r\n\r\n%s\n", len(body)+1, body)
	// Drain the request. Closing with unread data resets the connection, and the client may lose the answer.
	if half, ok := raw.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil &&
		raw.SetReadDeadline(time.Now().Add(strayLinger)) == nil {
		_, _ = io.CopyN(io.Discard, raw, strayDrained)
	}
}

// peekedConn is a connection whose reads start with the bytes that were peeked.
type peekedConn struct {
	net.Conn
	r *bufio.Reader
}

func peek(conn net.Conn) *peekedConn {
	return &peekedConn{Conn: conn, r: bufio.NewReaderSize(conn, 4<<10)}
}

// Read implements net.Conn.
func (c *peekedConn) Read(p []byte) (int, error) { return c.r.Read(p) }
