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
type Master struct{ children []Child }

// New makes the actor; its children start in this order.
func New(children []Child) *Master { return &Master{children: children} }

// Receive starts the children. The runtime restarts them after a failure.
func (m *Master) Receive(ctx *runtime.Context, msg any) {
	if _, ok := msg.(*actor.Started); ok {
		for _, c := range m.children {
			ctx.Spawn(c.Name, c.Producer)
		}
	}
}
