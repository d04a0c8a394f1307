package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httputil"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"
)

// conn is one keep-alive HTTP/1.1 connection with one request under way. The
// client shares the machine with the server, so it does only what the bench
// needs: no pools, no header maps, buffers reused. It redials after an error.
type conn struct {
	addr    string
	timeout time.Duration // of one request, whole
	signer  *s3Signer     // nil: requests are not signed
	header  string        // lines for every request
	c       net.Conn
	r       *bufio.Reader
	out     []byte                  // request head, reused
	head    fasthttp.ResponseHeader // reused
	in      bytes.Buffer            // response body, reused
}

// readBuffer also bounds a header line, and the body that is sent with its head.
const readBuffer = 64 << 10

func newConn(addr string, timeout time.Duration) *conn {
	return &conn{addr: addr, timeout: timeout, r: bufio.NewReaderSize(nil, readBuffer)}
}

// request is one exchange. Path is already escaped.
type request struct {
	method, path string
	header       string // lines, each ended by \r\n
	body         []byte
	stream       io.Reader // instead of body: exactly size bytes
	size         int64
	sink         io.Writer // nil: the body comes back in answer.body
}

// answer is what came back. The body is valid until the next exchange.
type answer struct {
	status int
	body   []byte
	length int64 // of the body, also when it went to the sink
}

// do sends a request and reads the whole answer.
func (c *conn) do(q request) (a answer, err error) {
	if c.c == nil {
		if c.c, err = net.DialTimeout("tcp", c.addr, c.timeout); err != nil {
			return a, fmt.Errorf("connect to the server: %w", err)
		}
		c.r.Reset(c.c)
	}
	if err = c.send(q); err == nil {
		a, err = c.receive(q)
	}
	if err != nil {
		err = fmt.Errorf("%s %s: %w", q.method, q.path, err)
	}
	if err != nil || c.head.ConnectionClose() {
		c.close()
	}
	return a, err
}

func (c *conn) close() {
	if c.c != nil {
		// The exchange is over, so an error here does not matter.
		_ = c.c.Close()
		c.c = nil
	}
}

func (c *conn) send(q request) error {
	if err := c.c.SetDeadline(time.Now().Add(c.timeout)); err != nil {
		return err
	}
	size := int64(len(q.body))
	if q.stream != nil {
		size = q.size
	}
	signature := ""
	if c.signer != nil {
		q.path, signature = c.signer.sign(c.addr, q)
	}
	out := append(c.out[:0], q.method...)
	out = append(append(append(out, ' '), q.path...), " HTTP/1.1\r\nHost: "...)
	out = append(append(append(out, c.addr...), "\r\n"...), q.header...)
	out = append(append(out, c.header...), signature...)
	if size > 0 || q.method == "PUT" || q.method == "POST" {
		out = append(strconv.AppendInt(append(out, "Content-Length: "...), size, 10), "\r\n"...)
	}
	out = append(out, "\r\n"...)
	c.out = out
	if q.stream != nil {
		if _, err := c.c.Write(out); err != nil {
			return err
		}
		_, err := io.CopyN(c.c, q.stream, size)
		return err
	}
	if len(q.body) <= readBuffer {
		c.out = append(out, q.body...)
		_, err := c.c.Write(c.out)
		return err
	}
	parts := net.Buffers{out, q.body}
	_, err := parts.WriteTo(c.c)
	return err
}

func (c *conn) receive(q request) (a answer, err error) {
	c.head.DisableNormalizing() // it would cost processor time
	if err := c.head.Read(c.r); err != nil {
		return a, err
	}
	a.status = c.head.StatusCode()
	length := int64(c.head.ContentLength())
	var body io.Reader = &io.LimitedReader{R: c.r, N: length}
	switch {
	case q.method == "HEAD" || a.status == 204 || a.status == 304:
		return a, nil
	case length == chunked:
		body = httputil.NewChunkedReader(c.r)
	case length < 0:
		return a, errors.New("the answer declares neither a length nor chunks")
	}
	if q.sink != nil && a.status < 300 {
		a.length, err = io.Copy(q.sink, body)
	} else {
		c.in.Reset()
		c.in.Grow(int(min(max(length, 0), 64<<20)) + bytes.MinRead)
		a.length, err = c.in.ReadFrom(body)
		a.body = c.in.Bytes()
	}
	switch {
	case err == nil && length == chunked:
		err = c.head.ReadTrailer(c.r)
	case err == nil && a.length != length:
		err = fmt.Errorf("the body ended after %d of %d bytes: %w", a.length, length, io.ErrUnexpectedEOF)
	}
	return a, err
}

// chunked is the content length that fasthttp reports for a chunked body.
const chunked = -1
