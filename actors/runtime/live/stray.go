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

// strayHTTP answers HTTP/1 requests on the RPC port with the correct URL. Otherwise such a client would get a few bytes
// of HTTP/2 and retry.
type strayHTTP struct {
	credentials.TransportCredentials
	use  string                  // URL for clients; empty: not known
	wrap func(net.Conn) net.Conn // Config.WrapAccepted
}

// Limits on the time and the bytes spent draining a stray client's request.
const (
	strayLinger  = 500 * time.Millisecond
	strayDrained = 1 << 20
)

var errStray = errors.New("the connection is of a client, not of a node")

// ServerHandshake implements credentials.TransportCredentials.
func (s *strayHTTP) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn := raw
	if s.wrap != nil {
		conn = s.wrap(raw)
	}
	peeked := &peekedConn{Conn: conn, r: bufio.NewReaderSize(conn, 4<<10)}
	// A node always sends at least four bytes first, with or without TLS.
	if begin, err := peeked.r.Peek(4); err == nil && strayMethods[string(begin)] {
		s.answer(raw)
		return nil, nil, errStray
	}
	return s.TransportCredentials.ServerHandshake(peeked)
}

// Clone implements credentials.TransportCredentials.
func (s *strayHTTP) Clone() credentials.TransportCredentials {
	return &strayHTTP{TransportCredentials: s.TransportCredentials.Clone(), use: s.use, wrap: s.wrap}
}

// strayMethods are the first four bytes of the requests that clients send.
var strayMethods = map[string]bool{
	"GET ": true, "HEAD": true, "PUT ": true, "POST": true, "DELE": true, "OPTI": true, "PATC": true,
}

func (s *strayHTTP) answer(raw net.Conn) {
	message := "this is the port for nodes (--rpc); use that for clients (--http)"
	if s.use != "" {
		message = "this is the port for nodes; use " + s.use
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

// Read implements net.Conn.
func (c *peekedConn) Read(p []byte) (int, error) { return c.r.Read(p) }
