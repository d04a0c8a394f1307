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

// retryEvery is how often files that could not be used are read again without a change. The error may be transient.
const retryEvery = 15 * time.Second

// Watch holds a set of files and their state at the last check.
type Watch struct {
	paths   []string
	last    string
	due     bool      // a signal has arrived
	retryAt time.Time // zero unless the last reload has failed
	stale   atomic.Bool
	current atomic.Pointer[time.Time] // when the files last had the content that is in use
}

// Files records the current state of files. Call it before reading them.
func Files(paths ...string) *Watch { return &Watch{paths: paths, last: fingerprint(paths)} }

// Stale reports whether the content in use can no longer be trusted: the last reload has panicked, or no check has
// confirmed it for the duration lease, because the files are invalid or their disk hangs. It is false before Run.
func (w *Watch) Stale(now time.Time, lease time.Duration) bool {
	current := w.current.Load()
	return w.stale.Load() || (current != nil && now.Sub(*current) >= lease)
}

// Run polls the files until ctx ends. It calls reload when a file has changed, for each signal on now, and as a retry
// after an error. retry is true only in that last case. If reload panics, so does Run, which may then be called again.
func (w *Watch) Run(
	ctx context.Context, e env.Env, every time.Duration, now <-chan os.Signal, reload func(retry bool) error,
) {
	// Only the first call starts the lease. A restart after a panic proves nothing about the files.
	w.current.CompareAndSwap(nil, new(e.Now()))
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
		began := e.Now()
		seen := fingerprint(w.paths)
		// After a panic the loaded state is unknown, so reload even if the files are unchanged.
		changed := w.due || w.stale.Load() || seen != w.last
		if changed || (!w.retryAt.IsZero() && !began.Before(w.retryAt)) {
			var err error
			failure := env.Catch(func() { err = reload(!changed) })
			w.stale.Store(failure != nil)
			if failure != nil {
				panic(failure)
			}
			// This also follows an error, so that invalid files are read again only at retryAt, and not at each check.
			w.last = seen
			w.due = false
			w.retryAt = time.Time{}
			if err != nil {
				w.retryAt = began.Add(retryEvery)
			}
		}
		// The content in use is that on disk, so renew the lease (see Stale).
		if w.retryAt.IsZero() {
			w.current.Store(&began)
		}
	}
}

// fingerprint returns a text that changes when one of the files is written, replaced, deleted or given another mode. It
// reads no content.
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
