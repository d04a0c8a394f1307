package task

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/warning"
	"tiercel/internal/env"
	"tiercel/messages"
)

const (
	// The backoff doubles with each failure within failureWindow.
	firstBackoff  = 100 * time.Millisecond
	maxBackoff    = 30 * time.Second
	failureWindow = 5 * time.Minute
	// warnAfter failures within failureWindow raise a warning.
	warnAfter = 3
	// haltAfter failures of a vital task within failureWindow halt the node. Their backoffs take 13 seconds.
	haltAfter = 8
	// stuckAfter is how long a cancelled run may take to end before it raises a warning.
	stuckAfter = time.Minute
)

// Runner holds the runs and failures of a process's tasks, which outlive their actors. It is safe for concurrent use.
type Runner struct {
	env  env.Env
	ctx  context.Context // of all runs
	stop context.CancelFunc

	mu       sync.Mutex
	runs     map[string]*run      // by the actor's path, until they have ended
	failures map[string][]failure // by the actor's path, oldest first
}

type failure struct {
	at     time.Time
	reason string
}

// run is one call of Task.Run. As an Env, it counts the goroutines of that call.
type run struct {
	env.Env
	goroutines  atomic.Int64
	end         func() // closes ended
	ended       chan struct{}
	cancel      context.CancelFunc
	cancelledAt time.Time // guarded by Runner.mu
}

// Go implements env.Env. The run ends when its last goroutine returns, which may be after Task.Run has. The count is
// lowered without a defer, because the env.Guard of the run catches panics within f.
func (r *run) Go(f func()) (wait func()) {
	r.goroutines.Add(1)
	return r.Env.Go(func() {
		f()
		if r.goroutines.Add(-1) == 0 {
			r.end()
		}
	})
}

// NewRunner returns a runner whose tasks run on e, until ctx ends or Stop is called.
func NewRunner(ctx context.Context, e env.Env) *Runner {
	r := &Runner{env: e, runs: map[string]*run{}, failures: map[string][]failure{}}
	r.ctx, r.stop = context.WithCancel(ctx)
	return r
}

// Stop cancels all tasks, and waits for their goroutines. No task starts afterwards.
func (r *Runner) Stop() {
	r.stop()
	r.mu.Lock()
	runs := maps.Clone(r.runs)
	r.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(runs)) {
		// r.ctx is cancelled by now, and would end the wait immediately.
		_ = r.env.Wait(context.WithoutCancel(r.ctx), runs[path].ended) // that context never ends
	}
}

// start begins a run, which reports a failure to the calling actor. It returns false if the previous run has not ended,
// or after Stop.
func (r *Runner) start(owner *runtime.Context, t Task) bool {
	path := owner.Self().Id
	log := owner.Log()
	notify := owner.Callback()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.runs[path] != nil || r.ctx.Err() != nil {
		return false
	}
	ctx, cancel := context.WithCancel(r.ctx)
	current := &run{Env: r.env, cancel: cancel, ended: make(chan struct{})}
	current.end = sync.OnceFunc(func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.runs, path)
		close(current.ended)
	})
	r.runs[path] = current
	var first sync.Once // later panics are usually the same one, in the goroutines that wait
	e := env.Guard{Env: current, Report: func(p *env.Panic) {
		first.Do(func() {
			cancel()
			log.Error("task panicked", "reason", fmt.Sprint(p.Value), "stack", string(p.Stack))
			notify(runFailed{"a panic"}, nil) // its value may quote a secret, so it stays out of the status
		})
	}}
	e.Go(func() {
		defer cancel()
		// Wait fails only if the run was cancelled, which is no failure.
		if t.After != nil && e.Wait(ctx, t.After) != nil {
			return
		}
		// An error after the cancellation is no failure: the actor is restarting or stopping, or a panic was reported.
		if err := t.Run(ctx, e); err != nil && ctx.Err() == nil {
			log.Error("task failed", "error", err)
			notify(runFailed{err.Error()}, nil)
		}
	})
	return true
}

// cancel cancels the run of an actor without waiting for it. Only the first call sets cancelledAt, so that further
// restarts and stops do not postpone the warning about a run that hangs.
func (r *Runner) cancel(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if current := r.runs[path]; current != nil && current.cancelledAt.IsZero() {
		current.cancelledAt = r.env.Now()
		current.cancel()
	}
}

// recordFailure returns the number of recent failures.
func (r *Runner) recordFailure(path, reason string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures[path] = append(r.recentFailures(path), failure{r.env.Now(), reason})
	return len(r.failures[path])
}

func (r *Runner) clearFailures(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.failures, path)
}

// recentFailures returns the failures within failureWindow. It needs r.mu.
func (r *Runner) recentFailures(path string) []failure {
	recent := r.failures[path]
	for len(recent) > 0 && r.env.Now().Sub(recent[0].at) >= failureWindow {
		recent = recent[1:]
	}
	return recent
}

// backoff returns the delay before the next run.
func (r *Runner) backoff(path string) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.recentFailures(path)); n > 0 {
		return min(firstBackoff<<min(n-1, 16), maxBackoff)
	}
	return 0
}

// Warnings names the tasks that keep failing, or that cannot restart. It does not block.
func (r *Runner) Warnings() (out []*messages.Warning) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(r.failures)) {
		if recent := r.recentFailures(path); len(recent) >= warnAfter {
			out = append(out, warning.TaskFailing.Newf("the task %s keeps failing (%s); see the node's log",
				path, recent[len(recent)-1].reason))
		}
	}
	for _, path := range slices.Sorted(maps.Keys(r.runs)) {
		if at := r.runs[path].cancelledAt; !at.IsZero() && r.env.Now().Sub(at) >= stuckAfter {
			out = append(out, warning.TaskFailing.Newf("the task %s hangs and cannot restart; restart the node", path))
		}
	}
	return out
}
