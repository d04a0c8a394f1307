package link

import (
	"testing"
	"time"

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

func TestLinks_SuperviseTheirSessions(t *testing.T) {
	world, g := sim.NewWorld(1, sim.Options{}), &gateway{names: []string{"good", "bad"}}
	started, running := map[string]int{}, 0
	drive := func(name string, ended func(bool)) func() {
		if started[name]++; name == "bad" {
			ended(true)
			return func() {}
		}
		running++
		return func() { running-- }
	}
	var tree *runtime.Tree
	node := world.AddNode("n", vfs.NewMemFS(1), 1, func(rt runtime.Runtime) error {
		tree = rt.Tree()
		_, _ = rt.SpawnRoot(messages.GatewayPath, func() runtime.Actor { return g })
		_, err := rt.SpawnRoot("link", func() runtime.Actor { return New(drive) })
		return err
	})
	world.Run(5 * time.Minute)
	require.Equal(t, []string{"link", "link/bad", "link/good", messages.GatewayPath}, node.Actors())
	assert.Greater(t, started["bad"], 100)
	assert.Greater(t, tree.Describe()[1].Restarts, uint64(100))
	assert.Equal(t, 1, started["good"], "another link's panics do not disturb it")

	node.Fail("link/good")
	world.Run(3 * time.Second)
	assert.Equal(t, []int{2, 1}, []int{started["good"], running}, "the old session is cancelled")

	g.names = nil
	world.Run(3 * time.Second)
	assert.Equal(t, []string{"link", messages.GatewayPath}, node.Actors())
	assert.Zero(t, running)
}
