package request

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync/atomic"

	"tiercel/cluster/model"
	"tiercel/httpapi/connection"
	"tiercel/httpapi/parse"
	"tiercel/internal/data/readindex"
)

// Body is the content of a PUT on its way to the gateway: counted, held to its
// declared length, and cut off from the connection once the handler has returned.
type Body struct {
	from     io.Reader
	conn     *connection.Conn
	size     int64 // declared, or -1
	Consumed int64
	Digests  []parse.Digest // that its sender announced
	err      error          // that ended it, io.EOF included
	whole    bool           // all of it was read
	closed   atomic.Bool

	readIndex *readindex.Scope // of its request; may be nil
}

// ErrBodyClosed is returned to a gateway that reads after Put has returned.
var ErrBodyClosed = errors.New("the request of this body has ended")

// OpenBody returns a reader for a body of size bytes (-1 if chunked), and starts the connection's body timeouts.
func (c *Call) OpenBody(size int64) *Body {
	from := c.HTTP.Request.BodyStream()
	if size < 0 {
		from = newChunkedBody(from)
	}
	c.body = NewBody(from, size, c.conn, c.Digests)
	c.body.readIndex = c.ReadIndex()
	return c.body
}

// NewBody returns a body that reads from from and verifies digests at its end. on is its connection, or nil.
func NewBody(from io.Reader, size int64, on *connection.Conn, digests []parse.Digest) *Body {
	b := &Body{from: from, conn: on, size: size, Digests: digests}
	// An empty body may never be read, so it is complete and verified from the start. err is io.EOF if it matches.
	if b.from == nil || size == 0 {
		b.whole = true
		b.err = parse.VerifyDigests(b.Digests)
	}
	if b.conn != nil {
		b.conn.BeginBody(size)
	}
	return b
}

// Read returns io.EOF only for a complete body. It returns io.ErrUnexpectedEOF if the input ends before the declared
// length or the last chunk, and too_large once a chunked body passes the limit.
func (b *Body) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, ErrBodyClosed
	}
	if b.err != nil || len(p) == 0 {
		return 0, b.err
	}
	n, err := b.from.Read(p)
	// The client may have sent these bytes after a write that is newer than the request's read index.
	b.readIndex.Expire()
	// The credential may have been revoked while the read was blocked. Drop the bytes, so that the body cannot end
	// successfully.
	if b.conn != nil && b.conn.Session.Revoked() != nil {
		n = 0
		err = b.conn.Session.Revoked()
	}
	b.Consumed += int64(n)
	for _, d := range b.Digests {
		d.Sum.Write(p[:n]) // never fails (package hash)
	}
	if b.conn != nil {
		// Taken counts only content, without the framing of chunks.
		b.conn.Taken = b.Consumed
	}
	switch {
	// End the body with its last bytes, so that the digests are verified even if the caller reads no further.
	case b.Consumed == b.size:
		err = io.EOF
	case err == io.EOF && b.size >= 0:
		err = io.ErrUnexpectedEOF
	case b.size < 0 && b.Consumed > model.MaxContentBytes:
		err = ErrContentTooLarge(b.Consumed)
	}
	if err == io.EOF {
		b.whole = true
		err = parse.VerifyDigests(b.Digests)
	}
	b.err = err
	return n, err
}

// Close ends the body. The call does that, too, when it ends.
func (b *Body) Close() {
	if !b.closed.Swap(true) && b.conn != nil {
		b.conn.EndBody()
	}
}

// Failure returns the client's error in sending a file's body, or nil.
func (b *Body) Failure() error { return b.Fault("; nothing was stored") }

// Fault is like Failure, with then appended to the message.
func (b *Body) Fault(then string) error {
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
		"the body is malformed after %s%s%s", b.progress(), connection.BrokenBody(b.err), then)
}

func (b *Body) progress() string {
	if b.size < 0 {
		return fmt.Sprintf("%d bytes of a chunked body", b.Consumed)
	}
	return fmt.Sprintf("%d of %d bytes", b.Consumed, b.size)
}

// ErrContentTooLarge returns the error for content beyond model.MaxContentBytes.
func ErrContentTooLarge(size int64) error {
	return model.Errorf(model.CodeTooLarge, "read body",
		"the content has %d bytes or more; at most %d are allowed", size, int64(model.MaxContentBytes))
}

// ReadContent reads the digests of the body. It refuses Content-Range, because a part would be stored as the whole
// file.
func (c *Call) ReadContent() (err error) {
	if c.Headers.ContentRange != nil {
		return parse.BadHeader("Content-Range is not supported here; send the whole content")
	}
	c.Digests, err = parse.Digests(&c.Headers)
	return err
}

// ReadPlainContent is ReadContent for a body that is read here, so it must not be compressed.
func (c *Call) ReadPlainContent() error {
	if e := c.Headers.Encoding(); len(e) > 0 && !parse.EqualFold(e, "identity") {
		return parse.BadHeader("the Content-Encoding %q is not supported here; send the body as it is to be read",
			parse.Clip(string(e)))
	}
	return c.ReadContent()
}

// BodySize is the declared length of the body, -1 for a chunked one. A request
// that declares neither has none.
func (c *Call) BodySize() (int64, error) {
	switch {
	case c.Headers.TransferEncoding != nil:
		return -1, nil
	case c.Headers.ContentLength == nil:
		return 0, nil
	}
	n, err := strconv.ParseInt(string(c.Headers.ContentLength), 10, 64)
	if err != nil {
		return 0, parse.BadHeader("the Content-Length %q is out of range", parse.Clip(string(c.Headers.ContentLength)))
	}
	return n, nil
}
