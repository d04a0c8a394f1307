package request

import (
	"bufio"
	"errors"
	"io"
	"log/slog"

	"tiercel/internal/env"
)

// Stream makes body the body of the response. size is -1 if it is unknown. The server reads body after the handler has
// returned, and closes it exactly once, also if it sends none of it. The request keeps its slot until then, which
// bounds the buffers of all streams. An error or a panic in body cuts the response.
func (c *Call) Stream(body io.ReadCloser, size int64) {
	g := &guardedStream{body: body, log: c.Env.Config.Logger}
	g.id = append(g.idBuf[:0], c.RequestID...)
	c.HTTP.Response.SetBodyStream(g, int(size))
}

// UnlessStreamed calls release unless the response has a stream. A handler defers it for the resources that its stream
// will own, so that an error or a panic on the way there returns them.
func (c *Call) UnlessStreamed(release func()) {
	if !c.HTTP.Response.IsBodyStream() {
		release()
	}
}

// StreamWritten is Stream for a body of unknown size that write produces. write runs after the handler has returned, so
// it must not use c. It does not run if the client has left by then.
func (c *Call) StreamWritten(write func(*bufio.Writer)) { c.Stream(writtenBody(write), -1) }

// writtenBody is the body of StreamWritten. fasthttp's own SetBodyStreamWriter would run it on a goroutine without
// protection, and could not cut the response.
type writtenBody func(*bufio.Writer)

func (writtenBody) Read([]byte) (int, error) { return 0, errors.ErrUnsupported } // WriteTo is always preferred
func (writtenBody) Close() error             { return nil }

func (write writtenBody) WriteTo(w io.Writer) (int64, error) {
	out := bufio.NewWriter(w)
	write(out)
	return 0, out.Flush() // fasthttp ignores the count of a chunked body
}

// guardedStream turns the panics of a body into errors. fasthttp also closes a body outside of any handler, where a
// panic would end the process.
type guardedStream struct {
	body   io.ReadCloser
	log    *slog.Logger
	id     []byte
	idBuf  [32]byte
	closed bool
}

var errStreamPanicked = errors.New("the body of the response has panicked")

// guard calls f. It returns its error, or errStreamPanicked.
func (g *guardedStream) guard(f func() error) (err error) {
	if caught := env.Catch(func() { err = f() }); caught != nil {
		logPanic(g.log, g.id, caught)
		return errStreamPanicked
	}
	return err
}

// Read implements io.Reader.
func (g *guardedStream) Read(p []byte) (n int, err error) {
	err = g.guard(func() (err error) {
		n, err = g.body.Read(p)
		return err
	})
	return n, err
}

// SupportsBodyWriteTo implements fasthttp.BodyWriterTo. With Read, fasthttp makes a system call for every 4 KiB of a
// chunked body.
func (g *guardedStream) SupportsBodyWriteTo() bool {
	_, ok := g.body.(io.WriterTo)
	return ok
}

// WriteTo implements io.WriterTo.
func (g *guardedStream) WriteTo(w io.Writer) (n int64, err error) {
	err = g.guard(func() (err error) {
		n, err = io.Copy(w, g.body)
		return err
	})
	return n, err
}

// Close implements io.Closer.
func (g *guardedStream) Close() error {
	if g.closed {
		return nil
	}
	g.closed = true
	return g.guard(g.body.Close)
}
