package httpapi

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"

	"tiercel/cluster/model"
)

// body is the content of a PUT on its way to the gateway: counted, held to its
// declared length, and cut off from the connection once the handler has returned.
type body struct {
	from   io.Reader
	conn   *conn
	size   int64 // declared, or -1
	read   int64
	digest []digest // that its sender announced
	err    error    // that ended it, io.EOF included
	whole  bool     // all of it was read
	closed atomic.Bool
}

// errBodyClosed is returned to a gateway that reads after Put has returned.
var errBodyClosed = errors.New("the request of this body has ended")

// openBody returns a reader for a body of size bytes (-1 if chunked), and starts the connection's body timeouts.
func (c *call) openBody(size int64) *body {
	b := &body{from: c.ctx.Request.BodyStream(), conn: c.conn, size: size, digest: c.digests}
	if b.from == nil || size == 0 {
		b.whole, b.err = true, verify(b.digest)
	}
	c.body = b
	if b.conn != nil {
		b.conn.beginBody()
	}
	return b
}

// Read returns io.ErrUnexpectedEOF when the content ends before its declared
// length, and too_large once an undeclared one passes the limit.
func (b *body) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, errBodyClosed
	}
	if b.err != nil || len(p) == 0 {
		return 0, b.err
	}
	n, err := b.from.Read(p)
	if b.conn != nil && b.conn.session.Revoked() != nil {
		n, err = 0, b.conn.session.Revoked()
	}
	b.read += int64(n)
	for _, d := range b.digest {
		d.sum.Write(p[:n]) // never fails (package hash)
	}
	if b.conn != nil {
		b.conn.taken = b.read
	}
	switch {
	case b.read == b.size:
		err = io.EOF
	case err == io.EOF && (b.size >= 0 || b.conn != nil && b.conn.ended):
		// fasthttp reports a connection that closes between two chunks as a normal end. A complete body would have
		// ended before that.
		err = io.ErrUnexpectedEOF
	case b.size < 0 && b.read > model.MaxContentBytes:
		err = errContentTooLarge(b.read)
	}
	if err == io.EOF {
		b.whole, err = true, verify(b.digest)
	}
	b.err = err
	return n, err
}

// close ends the body.
func (b *body) close() {
	b.closed.Store(true)
	if b.conn != nil {
		b.conn.endBody()
	}
}

// failure returns the client's error in sending a file's body, or nil.
func (b *body) failure() error { return b.fault("; nothing was stored") }

// fault is like failure, with then appended to the message.
func (b *body) fault(then string) error {
	const op = "read body"
	var coded *model.Error
	var timeout net.Error
	switch {
	case b.err == nil, b.err == io.EOF:
		return nil
	case errors.As(b.err, &coded):
		return coded
	case errors.As(b.err, &timeout) && timeout.Timeout():
		return model.Errorf(model.CodeDeadlineExceeded, op, "the body stopped coming after %s%s", b.progress(), then)
	case errors.Is(b.err, io.ErrUnexpectedEOF):
		return model.Errorf(model.CodeInvalidArgument, op, "the body ended after %s%s", b.progress(), then)
	}
	return model.Errorf(model.CodeInvalidArgument, op,
		"the body is malformed after %s%s%s", b.progress(), brokenBody(b.err), then)
}

func (b *body) progress() string {
	if b.size < 0 {
		return fmt.Sprintf("%d bytes of a chunked body", b.read)
	}
	return fmt.Sprintf("%d of %d bytes", b.read, b.size)
}

func errContentTooLarge(size int64) error {
	return model.Errorf(model.CodeTooLarge, "read body",
		"the content has %d bytes or more; at most %d are allowed", size, int64(model.MaxContentBytes))
}
