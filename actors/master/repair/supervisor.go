package repair

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// Supervisor is the part of the master actor that keeps one child for each job in the planner's newest RunJobs.
type Supervisor struct {
	cfg     Config
	running map[string]*actor.PID // by path, until the child has terminated
	crashed map[string]crash      // by path, for retryFailedAfter
}

// crash records why a child exhausted its restarts.
type crash struct {
	reason string
	at     time.Time
}

// retryFailedAfter is the pause before the work of a job that kept crashing is tried again.
const retryFailedAfter = time.Minute

// NewSupervisor returns a Supervisor without children.
func NewSupervisor(cfg Config) *Supervisor {
	return &Supervisor{cfg: cfg, running: make(map[string]*actor.PID), crashed: make(map[string]crash)}
}

// Receive handles one message of the master actor.
func (s *Supervisor) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *messages.RunJobs:
		s.onRunJobs(ctx, m)
	case *runtime.ChildFailed:
		ctx.Log().Error("a job keeps crashing and is stopped", "child", m.Who.Id, "reason", m.Reason)
		s.crashed[m.Who.Id] = crash{fmt.Sprint("its actor crashed repeatedly: ", m.Reason), ctx.Now()}
	case *actor.Terminated:
		delete(s.running, m.GetWho().GetId())
	}
}

func (s *Supervisor) onRunJobs(ctx *runtime.Context, m *messages.RunJobs) {
	if remote(ctx) {
		return
	}
	maps.DeleteFunc(s.crashed, func(_ string, c crash) bool { return ctx.Now().Sub(c.at) > retryFailedAfter })
	unlisted := maps.Clone(s.running)
	for _, w := range m.Jobs {
		name := "settle" // executes the steps that belong to no job
		if w.Job != nil {
			name = fmt.Sprintf("%s/%d", strings.ToLower(w.Job.Kind.String()), w.Job.Id)
		}
		path := ctx.Self().Id + "/" + name
		delete(unlisted, path)
		// This is repeated for each RunJobs until the planner has logged the failure. The actor named settle has no row
		// that could fail, and starts again when its entry expires.
		if c, ok := s.crashed[path]; ok {
			ctx.Request(ctx.Sender(), &messages.JobCrashed{Job: w.Job.GetId(), Reason: c.reason})
			continue
		}
		if s.running[path] == nil {
			s.running[path] = ctx.Spawn(name, s.newJob, runtime.StopWhenExhausted())
		}
		ctx.Request(s.running[path], w)
	}
	// The planner lists every active job, so these have ended. The order is fixed to keep simulations reproducible.
	for _, path := range slices.Sorted(maps.Keys(unlisted)) {
		ctx.Stop(unlisted[path])
	}
}

func (s *Supervisor) newJob() runtime.Actor {
	return &job{editor: newEditor(s.cfg), scrubbed: make(map[string]*messages.ScrubCopiesReply)}
}
