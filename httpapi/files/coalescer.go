package files

import (
	"bufio"
	"io"
	"sync"
	"time"

	"tiercel/internal/env"
)

// Small writes are sent together, when they have SendBytes or the first has waited for sendAfter.
const SendBytes, sendAfter = 64 << 10, 5 * time.Millisecond

// Coalescer joins small writes into large ones. A timer sends them if the next write is slow to come. Its user ends
// with flush; nothing is written after that.
type Coalescer struct {
	mu   sync.Mutex
	out  *bufio.Writer
	env  env.Env
	stop func() bool // of the timer; nil unless bytes may be waiting
}

// NewCoalescer returns a Coalescer that writes to w.
func NewCoalescer(e env.Env, w io.Writer) *Coalescer {
	return &Coalescer{env: e, out: bufio.NewWriterSize(w, SendBytes)}
}

func (c *Coalescer) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stop == nil {
		c.stop = c.env.After(sendAfter, func() { _ = c.Flush() }) // the next call returns the error again
	}
	return c.out.Write(p)
}

// Flush sends what is buffered.
func (c *Coalescer) Flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stop != nil {
		c.stop()
		c.stop = nil
	}
	return c.out.Flush()
}
