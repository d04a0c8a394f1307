package link

import (
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// SpawnDriver starts the child that drives a link.
type SpawnDriver func(ctx *runtime.Context, name string) *actor.PID

// listEvery is the interval at which the links are listed.
const listEvery = time.Second

type tick struct{}

// Links is the parent of the links' actors.
type Links struct {
	spawn    SpawnDriver
	children map[string]*actor.PID // by name, until they have terminated
}

// New makes the actor.
func New(spawn SpawnDriver) *Links {
	return &Links{spawn: spawn, children: make(map[string]*actor.PID)}
}

// Receive handles one message.
func (l *Links) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started, tick:
		ctx.After(listEvery, tick{})
		// CheckedOnly and AsMaster make the read fail unless a quorum confirms it and this node is the master. So a
		// replaced master starts no drivers. The read expires when the next one is due.
		ctx.Request(ctx.Runtime().Local(messages.GatewayPath), &messages.ReadLink{
			Header: &messages.Header{CheckedOnly: true, BudgetMs: listEvery.Milliseconds()},
			Query:  &messages.LinkQuery{Of: messages.LinkQuery_NAMES}, AsMaster: true,
		})
	case *messages.ReadLinkReply:
		if m.Error == nil {
			l.reconcile(ctx, m.Page.GetNames())
		}
	case *actor.Terminated:
		maps.DeleteFunc(l.children, func(_ string, pid *actor.PID) bool { return pid.Equal(m.Who) })
	}
}

// reconcile stops the children whose link is gone, and starts the missing ones. A child that is stopping keeps its
// entry until it has terminated, because its name is taken until then.
func (l *Links) reconcile(ctx *runtime.Context, names []string) {
	for _, name := range slices.Sorted(maps.Keys(l.children)) {
		if !slices.Contains(names, name) {
			ctx.Stop(l.children[name])
		}
	}
	for _, name := range names {
		if l.children[name] == nil {
			l.children[name] = l.spawn(ctx, name)
		}
	}
}
