package link

import (
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// gateway lists the links.
type gateway struct{ names []string }

func (g *gateway) Receive(ctx *runtime.Context, msg any) {
	if _, ok := msg.(*messages.ReadLink); ok {
		ctx.Reply(&messages.ReadLinkReply{Page: &messages.LinkPage{Names: g.names}})
	}
}

func TestLinks_HaveOneChildEach(t *testing.T) {
	world, g := sim.NewWorld(1, sim.Options{}), &gateway{names: []string{"a", "b"}}
	spawn := func(ctx *runtime.Context, name string) *actor.PID {
		return ctx.Spawn(name, func() runtime.Actor { return &gateway{} })
	}
	node := world.AddNode("n", vfs.NewMemFS(1), 1, func(rt runtime.Runtime) error {
		_, _ = rt.SpawnRoot(messages.GatewayPath, func() runtime.Actor { return g })
		_, err := rt.SpawnRoot("link", func() runtime.Actor { return New(spawn) })
		return err
	})
	world.Run(3 * time.Second)
	require.Equal(t, []string{"link", "link/a", "link/b", messages.GatewayPath}, node.Actors())

	g.names = []string{"b", "c"}
	world.Run(3 * time.Second)
	assert.Equal(t, []string{"link", "link/b", "link/c", messages.GatewayPath}, node.Actors())
}
