package tiercel

import (
	"context"
	"net"
	"sync"
	"time"
)

// answerGrace is how long a failed write waits for the server's answer.
const answerGrace = 2 * time.Second

// conn delays a write error until the server's answer has been read. A server that refuses an upload says why and
// closes, without reading the rest of the body; net/http reports whichever it sees first, and "broken pipe" would hide
// the real reason.
//
//	write fails ──▶ answer read, or the other side is found closed ──▶ net/http closes ──▶ the failure is told
type conn struct {
	net.Conn
	closed chan struct{}
	once   sync.Once
}

func dialConn(ctx context.Context, network, address string) (net.Conn, error) {
	made, err := (&net.Dialer{Timeout: 10 * time.Second, KeepAlive: 15 * time.Second}).DialContext(ctx,
		network, address)
	if err != nil {
		return nil, err
	}
	return &conn{Conn: made, closed: make(chan struct{})}, nil
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil {
		grace := time.NewTimer(answerGrace)
		defer grace.Stop()
		select {
		case <-c.closed:
		case <-grace.C:
		}
	}
	return n, err
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
