package httpapi

import (
	"bufio"
	"io"
	"sync"
	"time"
)

// Small writes are sent together, when they have sendBytes or the first has waited for sendAfter.
const sendBytes, sendAfter = 64 << 10, 5 * time.Millisecond

// coalescer joins small writes into large ones. A timer sends them if the next write is slow to come. Its user ends
// with flush; nothing is written after that.
type coalescer struct {
	mu    sync.Mutex
	out   *bufio.Writer
	timer *time.Timer // nil unless bytes may be waiting
}

func newCoalescer(w io.Writer) *coalescer { return &coalescer{out: bufio.NewWriterSize(w, sendBytes)} }

func (c *coalescer) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer == nil {
		c.timer = time.AfterFunc(sendAfter, func() { _ = c.flush() }) // the next call returns the error again
	}
	return c.out.Write(p)
}

func (c *coalescer) flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
	}
	return c.out.Flush()
}
