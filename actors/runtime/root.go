package runtime

import (
	"sync"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/cluster/model"
)

// Root supervises the top-level actors of a node as a Shell supervises its children, except that too many restarts halt
// the node.
type Root struct {
	host    Host
	mu      sync.Mutex // failures arrive on the goroutines of the actors that failed
	byName  map[string]*supervised
	started []string // in the order of Spawn
}

// NewRoot makes the root supervisor of a host.
func NewRoot(host Host) *Root { return &Root{host: host, byName: make(map[string]*supervised)} }

// Spawn starts a top-level actor. A name is free again once its actor has stopped.
func (r *Root) Spawn(name string, p Producer) (*actor.PID, error) {
	// Hold the lock during the spawn, so that the actor is registered before its first failure is handled.
	r.mu.Lock()
	defer r.mu.Unlock()
	pid, err := r.host.System().Root.SpawnNamed(props(r.host, p, actor.WithGuardian(r)), name)
	if err != nil {
		return nil, model.Errorf(model.CodeInternal, "spawn root actor",
			"the actor %q cannot be started on %s: %w; use another name or wait for its end", name, r.host.Node(), err)
	}
	// A name that is used again keeps its place in the order, but its new actor starts without failures.
	if r.byName[name] == nil {
		r.started = append(r.started, name)
	}
	r.byName[name] = &supervised{pid: pid, policy: newPolicy(nil)}
	return pid, nil
}

// Started returns the top-level actors in spawn order, including the stopped ones.
func (r *Root) Started() []*actor.PID {
	r.mu.Lock()
	defer r.mu.Unlock()
	pids := make([]*actor.PID, len(r.started))
	for i, name := range r.started {
		pids[i] = r.byName[name].pid
	}
	return pids
}

// HandleFailure implements protoactor's SupervisorStrategy.
func (r *Root) HandleFailure(
	system *actor.ActorSystem, _ actor.Supervisor, who *actor.PID, _ *actor.RestartStatistics, reason, _ any,
) {
	r.mu.Lock()
	child := r.byName[who.Id]
	backoff, ok := child.fail(r.host.Now())
	r.mu.Unlock()
	if !ok {
		r.host.Counters().Escalations.Add(1)
		r.host.Halt(model.Errorf(model.CodeInternal, "supervise",
			"the actor %s failed more than %d times in %v, the last time with: %v",
			who.Id, child.policy.max, child.policy.within, Reason(reason)))
		return
	}
	r.host.StartTimer(backoff, func() { restart(system, who) })
}
