package watch

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"tiercel/internal/env"
)

// Watch holds a set of files and their state at the last check.
type Watch struct {
	paths []string
	last  string
	due   bool // a signal has arrived
	stale atomic.Bool
}

// Files records the current state of files. Call it before reading them.
func Files(paths ...string) *Watch { return &Watch{paths: paths, last: fingerprint(paths)} }

// Stale reports whether the last attempt to handle a change has panicked. A slow attempt does not count.
func (w *Watch) Stale() bool { return w.stale.Load() }

// Run polls the files until ctx ends. It calls changed when a file has changed, and for each signal on now.
func (w *Watch) Run(ctx context.Context, e env.Env, every time.Duration, now <-chan os.Signal, changed func()) {
	for {
		pause, cancel := e.Timeout(ctx, every)
		select {
		case <-now:
			w.due = true
		case <-pause.Done():
		}
		cancel()
		if ctx.Err() != nil {
			return
		}
		// Take the state before reading, so that the next check sees a concurrent change.
		if seen := fingerprint(w.paths); w.due || w.Stale() || seen != w.last {
			failure := env.Catch(changed)
			if w.stale.Store(failure != nil); failure != nil {
				panic(failure)
			}
			w.last, w.due = seen, false
		}
	}
}

// fingerprint returns a fingerprint of the files' metadata.
func fingerprint(paths []string) string {
	var b strings.Builder
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			fmt.Fprintf(&b, "%v\n", err)
			continue
		}
		inode := uint64(0)
		if st, ok := info.Sys().(*syscall.Stat_t); ok {
			inode = st.Ino // a file that was swapped in may have an older time
		}
		fmt.Fprintf(&b, "%d %d %d %d\n", info.Size(), info.ModTime().UnixNano(), inode, info.Mode())
	}
	return b.String()
}
