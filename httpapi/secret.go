package httpapi

import (
	"crypto/tls"
	"errors"
	"net"
	"time"

	"tiercel/cluster/model"
)

// secretListener runs TLS on top of our connections, so that timeouts count bytes on the wire. A slow client then stays
// connected while a TLS record makes progress.
type secretListener struct {
	*listener
	reject func(*model.Error) []byte // a whole HTTP response
}

// secured returns l, with TLS on top if it is configured. reject makes the response for a client without TLS.
func (l *listener) secured(reject func(*model.Error) []byte) net.Listener {
	if l.limits.TLS == nil {
		return l
	}
	return &secretListener{l, reject}
}

// Accept implements net.Listener.
func (l *secretListener) Accept() (net.Conn, error) {
	c, err := l.listener.Accept()
	if err != nil {
		return nil, err
	}
	return &secretConn{Conn: tls.Server(c, l.limits.TLS), owner: l}, nil
}

// secretConn is a connection that speaks TLS.
type secretConn struct {
	*tls.Conn
	owner      *secretListener
	gotRequest bool // the client has sent something above TLS; read by the goroutine that reads
}

// Read implements net.Conn.
func (c *secretConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.gotRequest = c.gotRequest || n > 0
	return n, err
}

// Handshake is called by fasthttp before it reads. A client that speaks plain HTTP gets an answer in plain HTTP that
// says so. Any other connection without TLS is closed.
func (c *secretConn) Handshake() error {
	err := c.Conn.Handshake()
	var header tls.RecordHeaderError
	if !errors.As(err, &header) || header.Conn == nil || !beginsHTTP(header.RecordHeader) {
		return err
	}
	e := model.Errorf(model.CodeInvalidArgument, "begin TLS", "this server speaks TLS; use https://")
	if header.Conn.SetWriteDeadline(time.Now().Add(c.owner.limits.LingerTimeout)) == nil {
		_, _ = header.Conn.Write(c.owner.reject(e)) // the connection is closed in any case
	}
	if own := connOf(c); own != nil {
		own.linger.Store(true)
	}
	return err
}

// beginsHTTP recognises the first bytes of a request.
func beginsHTTP(start [5]byte) bool {
	switch string(start[:]) {
	case "GET /", "PUT /", "HEAD ", "POST ", "DELET", "OPTIO", "PATCH":
		return true
	}
	return false
}
