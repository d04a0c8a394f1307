package run

import (
	"bytes"
	"io"
	"sync"
	"time"
)

// logPatience is how long a log line may block its actor. It is well below the 1.5 s after which a node counts as
// failed.
const logPatience = 250 * time.Millisecond

// droppingWriter writes log lines, but drops them while its output is blocked, as by a hung collector or Ctrl-S.
// Otherwise a master's actors would wait for it, and the cluster would take no writes. It has no queue, so a crash
// loses no line that a working output could have taken.
type droppingWriter struct {
	out     io.Writer
	resumed func(dropped int) // is called when a blocked output works again, and may log

	mu      sync.Mutex
	blocked bool
	dropped int
}

// Write never fails, because nothing could report that. Calls must not overlap; the handlers of slog ensure that.
func (w *droppingWriter) Write(line []byte) (int, error) {
	if w.drop() {
		return len(line), nil
	}
	written := make(chan struct{})
	go func(line []byte) {
		_, _ = w.out.Write(line)
		close(written)
	}(bytes.Clone(line))
	select {
	case <-written:
	case <-time.After(logPatience):
		w.setBlocked(true)
		go func() {
			<-written
			if dropped := w.setBlocked(false); dropped > 0 {
				w.resumed(dropped)
			}
		}()
	}
	return len(line), nil
}

// drop reports whether the output is blocked, and then counts a line.
func (w *droppingWriter) drop() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.blocked {
		w.dropped++
	}
	return w.blocked
}

// setBlocked returns the number of lines that were dropped since its last call.
func (w *droppingWriter) setBlocked(blocked bool) (dropped int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.blocked = blocked
	dropped = w.dropped
	w.dropped = 0
	return dropped
}
