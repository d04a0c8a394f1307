package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httputil"
	"strconv"
	"time"
)

// conn is one keep-alive HTTP/1.1 connection with one request in flight. The client shares the machine with the server,
// so it does only what the bench needs: no pools, no header maps, buffers reused. It redials after an error.
type conn struct {
	addr    string
	timeout time.Duration // of one request, whole
	signer  *s3Signer     // nil: requests are not signed
	tls     *tls.Config   // nil: in clear
	header  string        // lines for every request
	dial    func(ctx context.Context, network, addr string) (net.Conn, error)
	c       net.Conn
	r       *bufio.Reader
	out     []byte // request head, reused
	in      []byte // response body, reused
}

// readBuffer also bounds a header line, and the body that is sent with its head.
const readBuffer = 64 << 10

func newConn(addr string, timeout time.Duration) *conn {
	dialer := &net.Dialer{Timeout: timeout}
	return &conn{addr: addr, timeout: timeout, dial: dialer.DialContext, r: bufio.NewReaderSize(nil, readBuffer)}
}

// request is one exchange. Path is already escaped.
type request struct {
	method, path string
	header       string // lines, each ended by \r\n
	body         []byte
	stream       io.Reader // instead of body: exactly size bytes, or in chunks if size is -1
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
func (c *conn) do(q request) (answer, error) {
	if err := c.connect(); err != nil {
		return answer{}, err
	}
	a, closing, err := c.exchange(q)
	if err != nil || closing {
		c.close()
	}
	return a, err
}

func (c *conn) connect() error {
	if c.c != nil {
		return nil
	}
	dialed, err := c.dial(context.Background(), "tcp", c.addr)
	if err != nil {
		return fmt.Errorf("connect to the server: %w", err)
	}
	if c.tls != nil {
		dialed = tls.Client(dialed, c.tls)
	}
	c.c = dialed
	c.r.Reset(dialed)
	return nil
}

func (c *conn) close() {
	if c.c != nil {
		// The exchange is over, so an error here does not matter.
		_ = c.c.Close()
		c.c = nil
	}
}

func (c *conn) exchange(q request) (a answer, closing bool, err error) {
	if err := c.c.SetDeadline(time.Now().Add(c.timeout)); err != nil {
		return a, false, fmt.Errorf("set a deadline: %w", err)
	}
	if err := c.send(q); err != nil {
		return a, false, fmt.Errorf("send %s %s: %w", q.method, q.path, err)
	}
	a, closing, err = c.receive(q)
	if err != nil {
		return a, closing, fmt.Errorf("answer to %s %s: %w", q.method, q.path, err)
	}
	return a, closing, nil
}

func (c *conn) send(q request) error {
	size := int64(len(q.body))
	if q.stream != nil {
		size = q.size
	}
	out := c.out[:0]
	if c.signer != nil {
		out = c.signer.appendHead(out, c.addr, q)
	} else {
		out = appendAll(out, q.method, " ", q.path, " HTTP/1.1\r\nHost: ", c.addr, "\r\n")
	}
	out = appendAll(out, q.header, c.header)
	if size < 0 {
		return c.sendChunked(out, q.stream)
	}
	// A PUT or POST declares its length even if that is 0.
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
	// A small body is copied behind the head, for a single plain write. A large one is not worth copying.
	if len(q.body) <= readBuffer {
		c.out = append(out, q.body...)
		_, err := c.c.Write(c.out)
		return err
	}
	parts := net.Buffers{out, q.body}
	_, err := parts.WriteTo(c.c)
	return err
}

func (c *conn) sendChunked(head []byte, body io.Reader) error {
	if _, err := c.c.Write(append(head, "Transfer-Encoding: chunked\r\n\r\n"...)); err != nil {
		return err
	}
	if _, err := io.CopyBuffer(httputil.NewChunkedWriter(c.c), body, make([]byte, 1<<20)); err != nil {
		return err
	}
	// The last chunk, and an empty trailer.
	_, err := io.WriteString(c.c, "0\r\n\r\n")
	return err
}

// head is what the bench needs of a response head.
type head struct {
	status  int
	length  int64 // -1: not declared
	chunked bool
	closing bool
}

func (c *conn) receive(q request) (a answer, closing bool, err error) {
	h, err := c.readHead()
	if err != nil {
		return a, false, err
	}
	a.status = h.status
	var body io.Reader
	switch {
	case q.method == "HEAD" || h.status == 204 || h.status == 304:
		return a, h.closing, nil
	case h.chunked:
		body = httputil.NewChunkedReader(c.r)
	case h.length >= 0:
		body = &io.LimitedReader{R: c.r, N: h.length}
	default:
		return a, true, errors.New("the answer declares neither a length nor chunks")
	}
	// The body of an error never goes to the sink, because the caller reads the error code from it.
	if q.sink != nil && h.status < 300 {
		a.length, err = io.Copy(q.sink, body)
	} else {
		c.in, err = readInto(c.in[:0], body)
		a.body = c.in
		a.length = int64(len(c.in))
	}
	if err == nil && h.chunked {
		err = c.readFields(&head{}) // the trailer
	}
	if err == nil && h.length >= 0 && !h.chunked && a.length != h.length {
		err = fmt.Errorf("the body ended after %d of %d bytes: %w", a.length, h.length, io.ErrUnexpectedEOF)
	}
	return a, h.closing, err
}

// readInto reads to the end, growing buf as needed.
func readInto(buf []byte, r io.Reader) ([]byte, error) {
	// The extra byte leaves room for the read that returns io.EOF, which would otherwise grow the buffer.
	if l, ok := r.(*io.LimitedReader); ok && int64(cap(buf)) < l.N+1 {
		buf = make([]byte, 0, min(l.N+1, 64<<20))
	}
	for {
		if len(buf) == cap(buf) {
			buf = append(buf, 0)[:len(buf)]
		}
		n, err := r.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		if err == io.EOF {
			return buf, nil
		}
		if err != nil {
			return buf, err
		}
	}
}

func (c *conn) readHead() (head, error) {
	h := head{length: -1}
	line, err := c.readLine()
	if err != nil {
		return h, err
	}
	if len(line) < 12 || !bytes.HasPrefix(line, []byte("HTTP/1.1 ")) {
		return h, fmt.Errorf("not an HTTP/1.1 status line: %q", line)
	}
	if h.status, err = strconv.Atoi(string(line[9:12])); err != nil {
		return h, fmt.Errorf("not a status: %q", line)
	}
	err = c.readFields(&h)
	return h, err
}

// readFields reads header lines up to the empty one.
func (c *conn) readFields(h *head) error {
	for {
		line, err := c.readLine()
		if err != nil || len(line) == 0 {
			return err
		}
		if err := h.field(line); err != nil {
			return err
		}
	}
}

// field notes a header line that says how the body is framed.
func (h *head) field(line []byte) error {
	name, value, _ := bytes.Cut(line, []byte(":"))
	value = bytes.TrimSpace(value)
	switch {
	case len(name) == len("Content-Length") && bytes.EqualFold(name, []byte("Content-Length")):
		n, err := strconv.ParseInt(string(value), 10, 64)
		if err != nil || n < 0 {
			return fmt.Errorf("not a length: %q", line)
		}
		h.length = n
	case len(name) == len("Transfer-Encoding") && bytes.EqualFold(name, []byte("Transfer-Encoding")):
		h.chunked = bytes.EqualFold(value, []byte("chunked"))
	case len(name) == len("Connection") && bytes.EqualFold(name, []byte("Connection")):
		h.closing = bytes.EqualFold(value, []byte("close"))
	}
	return nil
}

// readLine returns a line without its end; valid until the next read.
func (c *conn) readLine() ([]byte, error) {
	line, err := c.r.ReadSlice('\n')
	if err != nil {
		if err == io.EOF && len(line) > 0 {
			err = io.ErrUnexpectedEOF
		}
		return nil, err
	}
	return bytes.TrimRight(line, "\r\n"), nil
}
