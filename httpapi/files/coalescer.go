package files

import (
	"bufio"
	"io"
	"sync"
	"time"
)

// Small writes are sent together, when they have SendBytes or the first has waited for sendAfter.
const SendBytes, sendAfter = 64 << 10, 5 * time.Millisecond

// Coalescer joins small writes into large ones. A timer sends them if the next write is slow to come. Its user ends
// with flush; nothing is written after that.
type Coalescer struct {
	mu    sync.Mutex
	out   *bufio.Writer
	timer *time.Timer // nil unless bytes may be waiting
}

// NewCoalescer returns a Coalescer that writes to w.
func NewCoalescer(w io.Writer) *Coalescer { return &Coalescer{out: bufio.NewWriterSize(w, SendBytes)} }

func (c *Coalescer) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer == nil {
		c.timer = time.AfterFunc(sendAfter, func() { _ = c.Flush() }) // the next call returns the error again
	}
	return c.out.Write(p)
}

// Flush sends what is buffered.
func (c *Coalescer) Flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
	}
	return c.out.Flush()
}
