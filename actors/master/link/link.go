package link

import (
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// Driver starts one session of a link and returns immediately. It calls ended on any goroutine when the session has
// ended.
type Driver func(name string, ended func(panicked bool)) (cancel func())

// retryEvery is the interval at which the links are listed, and the pause before each session.
const retryEvery = time.Second

type tick struct{}

// Links is the parent of the links' actors.
type Links struct {
	drive    Driver
	children map[string]*actor.PID // by name, until they have terminated
}

// New makes the actor.
func New(drive Driver) *Links {
	return &Links{drive: drive, children: make(map[string]*actor.PID)}
}

// Receive handles one message.
func (l *Links) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started, tick:
		ctx.After(retryEvery, tick{})
		ctx.Request(ctx.Runtime().Local(messages.GatewayPath), &messages.ReadLink{
			Header: &messages.Header{CheckedOnly: true, BudgetMs: retryEvery.Milliseconds()},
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

func (l *Links) reconcile(ctx *runtime.Context, names []string) {
	for _, name := range slices.Sorted(maps.Keys(l.children)) {
		if !slices.Contains(names, name) {
			ctx.Stop(l.children[name])
		}
	}
	for _, name := range names {
		if l.children[name] == nil {
			// A session starts at most once a second, so a response of another cluster can never exhaust the restarts.
			l.children[name] = ctx.Spawn(name, func() runtime.Actor { return &link{name: name, drive: l.drive} },
				runtime.WithRestarts(100, time.Minute))
		}
	}
}

// link runs the sessions of one link.
type link struct {
	name   string
	drive  Driver
	cancel func() // of the latest session, or nil
}

type sessionEnded struct{ panicked bool }

// Receive handles one message.
func (l *link) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		ctx.After(retryEvery, tick{})
	case tick:
		notify := ctx.Callback()
		l.cancel = l.drive(l.name, func(panicked bool) { notify(sessionEnded{panicked}, nil) })
	case sessionEnded:
		if m.panicked {
			panic("the driver of the link has panicked")
		}
		ctx.After(retryEvery, tick{})
	case *actor.Restarting, *actor.Stopping:
		if l.cancel != nil {
			l.cancel()
		}
	}
}
