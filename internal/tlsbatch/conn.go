package tlsbatch

import (
	"cmp"
	"net"
	"sync"
	"sync/atomic"
)

// RecordBytes is the most content of a TLS record. Writes up to that size gain nothing from a batch.
const RecordBytes = 16 << 10

// BufferBytes holds 256 KiB of content with the headers and tags of its records.
const BufferBytes = 260 << 10

type buffer = [BufferBytes]byte

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// Pool limits the buffers that a set of connections hold. It is safe for concurrent use.
type Pool struct {
	Limit int64 // in buffers of BufferBytes
	held  atomic.Int64
}

// take returns nil if the limit is reached.
func (p *Pool) take() *buffer {
	if p.held.Add(1) > p.Limit {
		p.held.Add(-1)
		return nil
	}
	return buffers.Get().(*buffer)
}

func (p *Pool) release(b *buffer) {
	if b != nil {
		buffers.Put(b)
		p.held.Add(-1)
	}
}

// Wrap returns a connection whose buffers are from p. It must be closed.
func (p *Pool) Wrap(socket net.Conn) *Conn { return &Conn{Conn: socket, pool: p} }

// Conn is the connection below one TLS connection.
type Conn struct {
	net.Conn
	pool *Pool

	readMu sync.Mutex
	in     *buffer // nil unless it has unread bytes
	unread []byte
	more   bool // the last read of the socket has filled its buffer, so further bytes have probably arrived

	writeMu sync.Mutex // TLS also writes while it reads or closes
	out     *buffer    // nil outside a batch
	pending int        // bytes in out
	failed  error      // TLS took the bytes of a failed batch for sent, so no record may follow them
}

// Read implements net.Conn. It reads ahead only if bytes are probably waiting, so an idle connection has no buffer.
func (c *Conn) Read(p []byte) (n int, err error) {
	c.readMu.Lock()
	defer c.readMu.Unlock()
	if c.in == nil && c.more {
		c.in = c.pool.take()
	}
	if c.in == nil {
		n, err = c.Conn.Read(p)
		c.more = n == len(p) && n >= RecordBytes/4
		return n, err
	}
	if len(c.unread) == 0 {
		n, err = c.Conn.Read(c.in[:])
		c.unread = c.in[:n]
		c.more = n == BufferBytes
	}
	// An error does not wait for the bytes that came with it. It may be a deadline or a limit of the socket's owner.
	n = copy(p, c.unread)
	if c.unread = c.unread[n:]; len(c.unread) == 0 {
		c.endRead()
	}
	return n, err
}

func (c *Conn) endRead() {
	c.pool.release(c.in)
	c.in = nil
	c.unread = nil
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if c.pending+len(p) > BufferBytes {
		c.flush()
	}
	switch {
	case c.failed != nil:
		return 0, c.failed
	case c.out == nil || len(p) > BufferBytes:
		return c.Conn.Write(p)
	}
	c.pending += copy(c.out[c.pending:], p)
	return len(p), nil
}

// Batch calls write, which uses the TLS connection, and sends the records of that call together. They have all reached
// the socket when it returns nil. Only one goroutine may call it at a time.
func (c *Conn) Batch(write func() error) (err error) {
	c.writeMu.Lock()
	c.out = c.pool.take()
	c.writeMu.Unlock()
	defer func() {
		c.writeMu.Lock()
		defer c.writeMu.Unlock()
		c.flush()
		c.pool.release(c.out)
		c.out = nil
		err = cmp.Or(err, c.failed)
	}()
	return write()
}

func (c *Conn) flush() {
	if pending := c.pending; pending > 0 {
		c.pending = 0
		_, c.failed = c.Conn.Write(c.out[:pending])
	}
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	err := c.Conn.Close() // this ends a read in progress
	c.readMu.Lock()
	defer c.readMu.Unlock()
	c.endRead()
	c.more = false
	return err
}
