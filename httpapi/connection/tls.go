package connection

import (
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/tlsbatch"
)

// tlsListener runs TLS on top of our connections, so that timeouts count bytes on the wire. A slow client then stays
// connected while a TLS record makes progress.
type tlsListener struct {
	*Listener
	reject  func(*model.Error) []byte // a whole HTTP response
	buffers *tlsbatch.Pool
}

// maxTLSBuffers limits the connections that transfer many records at a time, and so their memory to 16 MiB.
const maxTLSBuffers = 64

// Secured returns l, with TLS on top if it is configured. reject makes the response for a client without TLS.
func (l *Listener) Secured(reject func(*model.Error) []byte) net.Listener {
	if l.limits.TLS == nil {
		return l
	}
	return &tlsListener{l, reject, &tlsbatch.Pool{Limit: maxTLSBuffers}}
}

// Accept implements net.Listener.
func (l *tlsListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	records := l.buffers.Wrap(c)
	return &tlsConn{Conn: tls.Server(records, l.limits.TLS), records: records, owner: l}, nil
}

// tlsConn is a connection that speaks TLS.
type tlsConn struct {
	*tls.Conn
	records    *tlsbatch.Conn // below TLS, and above our Conn
	owner      *tlsListener
	gotRequest bool // the client has sent something above TLS; read by the goroutine that reads
	closed     atomic.Bool
}

// recheckEvery is how often the certificate of a client is verified again.
const recheckEvery = time.Second

// recheck repeats the VerifyConnection of the TLS config, and ends the connection when that fails.
// Otherwise an open connection would outlive the trust in its client's certificate. It schedules its own next call.
func (c *tlsConn) recheck() {
	if c.closed.Load() {
		return
	}
	trusted := false // also after a panic
	defer func() {
		if trusted {
			c.owner.limits.Env.After(recheckEvery, c.recheck)
		} else {
			_ = Of(c).Conn.Close() // the server's goroutine notices, and releases the rest
		}
	}()
	trusted = c.owner.limits.TLS.VerifyConnection(c.ConnectionState()) == nil
}

// Close implements net.Conn.
func (c *tlsConn) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

// Read implements net.Conn.
func (c *tlsConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.gotRequest = c.gotRequest || n > 0
	return n, err
}

// Write implements net.Conn.
func (c *tlsConn) Write(p []byte) (n int, err error) {
	if len(p) <= tlsbatch.RecordBytes {
		return c.Conn.Write(p)
	}
	err = c.records.Batch(func() (err error) {
		n, err = c.Conn.Write(p)
		return err
	})
	return n, err
}

// Handshake is called by fasthttp before it reads. A client that speaks plain HTTP gets an answer in plain HTTP that
// says so. Any other connection without TLS is closed.
func (c *tlsConn) Handshake() error {
	err := c.Conn.Handshake()
	if err == nil && c.owner.limits.TLS.VerifyConnection != nil {
		c.recheck()
	}
	var header tls.RecordHeaderError
	// crypto/tls sets header.Conn only if the very first bytes were not TLS. It is the connection below TLS.
	if !errors.As(err, &header) || header.Conn == nil || !beginsHTTP(header.RecordHeader) {
		return err
	}
	e := model.Errorf(model.CodeInvalidArgument, "begin TLS", "this server speaks TLS; use https://")
	if header.Conn.SetWriteDeadline(time.Now().Add(c.owner.limits.LingerTimeout)) == nil {
		_, _ = header.Conn.Write(c.owner.reject(e)) // the connection is closed in any case
	}
	if own := Of(c); own != nil {
		own.Linger.Store(true)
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
