package master

import (
	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
)

// Child is one of the master's actors.
type Child struct {
	Name     string // the last part of its path
	Producer runtime.Producer
}

// Master supervises the tree of one epoch.
type Master struct {
	children []Child
	jobs     runtime.Actor
}

// New makes the actor; its children start in this order. jobs handles all later messages in the master's context, so
// the actors that it spawns are children of the master.
func New(children []Child, jobs runtime.Actor) *Master {
	return &Master{children: children, jobs: jobs}
}

// Receive starts the children. The runtime restarts them after a failure.
func (m *Master) Receive(ctx *runtime.Context, msg any) {
	if _, ok := msg.(*actor.Started); !ok {
		m.jobs.Receive(ctx, msg)
		return
	}
	for _, c := range m.children {
		ctx.Spawn(c.Name, c.Producer)
	}
}
