package edge

import (
	"sync/atomic"

	"tiercel/internal/env"
)

// task is a function that runs concurrently with its request. The zero value counts as finished.
type task struct {
	running atomic.Bool
	join    func()
}

func (t *task) start(e env.Env, f func()) {
	t.running.Store(true)
	t.join = e.Go(func() {
		defer t.running.Store(false)
		f()
	})
}

func (t *task) finished() bool { return !t.running.Load() }

// wait blocks until the function has returned. If it has panicked, so does wait.
func (t *task) wait() {
	if t.join != nil {
		t.join()
	}
}
