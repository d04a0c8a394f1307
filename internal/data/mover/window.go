package mover

import (
	"sync/atomic"

	"tiercel/cluster/model"
	"tiercel/internal/env"
)

const maxInFlight = 64

// window runs up to maxInFlight writes concurrently.
type window struct {
	env     env.Env
	running []*write // oldest first
	err     error
}

type write struct {
	finished atomic.Bool
	wait     func()
	outcome  func() error
}

// start runs do concurrently. Afterwards, awaitRoom or drain calls outcome on the caller's goroutine.
func (w *window) start(do func(), outcome func() error) {
	x := &write{outcome: outcome}
	x.wait = w.env.Go(func() {
		do()
		x.finished.Store(true)
	})
	w.running = append(w.running, x)
}

// awaitRoom waits until another write may start. It returns false if one has failed, because further ones would use
// bandwidth in vain.
func (w *window) awaitRoom() bool {
	w.collect(maxInFlight - 1)
	return !w.failed()
}

// drain waits for all writes. It returns a conflict only if there is no other error.
func (w *window) drain() error {
	w.collect(0)
	return w.err
}

// failed ignores a conflict, which concerns only one record.
func (w *window) failed() bool { return w.err != nil && model.CodeOf(w.err) != model.CodeConflict }

// collect takes the outcomes of finished writes, and waits until at most limit are left.
func (w *window) collect(limit int) {
	for ; len(w.running) > limit || (len(w.running) > 0 && w.running[0].finished.Load()); w.running = w.running[1:] {
		w.running[0].wait()
		if err := w.running[0].outcome(); err != nil && !w.failed() {
			w.err = err
		}
	}
}
