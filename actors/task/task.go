package task

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/internal/env"
)

// Task is blocking background work.
type Task struct {
	Name string // of its actor
	// Run works until ctx ends, or returns nil when nothing is left to do. It may be called again after any return or
	// panic, but never concurrently.
	Run func(ctx context.Context, e env.Env) error
	// After, if not nil, delays Run until it is closed.
	After <-chan struct{}
	// Vital halts the node if the task keeps failing. It is for the tasks that learn of withdrawn CAs and removed
	// nodes. Without them, the node would keep trusting those.
	Vital bool
}

// busyRetry is how often an actor checks whether the previous run has ended.
const busyRetry = 100 * time.Millisecond

// Spawn starts the actor of a task, as a child of the calling actor. Stopping the child cancels the task. The child may
// restart without limit, so its failures never escalate to the caller.
func (r *Runner) Spawn(ctx *runtime.Context, t Task) *actor.PID {
	return ctx.Spawn(t.Name, func() runtime.Actor { return &supervisor{runner: r, task: t} },
		runtime.WithRestarts(math.MaxInt, 0)) // the runner counts the failures
}

// Parent returns an actor that has one child for each task.
func (r *Runner) Parent(tasks []Task) runtime.Actor { return parent{r, tasks} }

type parent struct {
	runner *Runner
	tasks  []Task
}

// Receive handles one message.
func (p parent) Receive(ctx *runtime.Context, msg any) {
	if _, started := msg.(*actor.Started); started {
		for _, t := range p.tasks {
			p.runner.Spawn(ctx, t)
		}
	}
}

// supervisor is the actor of a task. Each incarnation starts one run.
type supervisor struct {
	runner *Runner
	task   Task
}

type (
	startRun  struct{}
	runFailed struct{ reason string }
)

// Receive handles one message.
func (s *supervisor) Receive(ctx *runtime.Context, msg any) {
	path := ctx.Self().Id
	switch m := msg.(type) {
	case *actor.Started:
		ctx.After(s.runner.backoff(path), startRun{})
	case startRun:
		if !s.runner.start(ctx, s.task) {
			ctx.After(busyRetry, startRun{})
		}
	case runFailed:
		if failures := s.runner.recordFailure(path, m.reason); s.task.Vital && failures >= haltAfter {
			ctx.Runtime().Halt(fmt.Errorf("the task %s keeps failing (%s), so this node cannot tell which peers to "+
				"trust; see its log", path, m.reason))
		}
		// This restarts the actor: Restarting cancels what is left of the run, and Started begins the backoff.
		ctx.Fail(m.reason)
	case *actor.Restarting:
		s.runner.cancel(path)
	case *actor.Stopping:
		s.runner.cancel(path)
		// Unlike a restart, a stop is deliberate. The task's warning ends, and a later actor starts without a backoff.
		s.runner.clearFailures(path)
	}
}
