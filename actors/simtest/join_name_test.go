package simtest

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// lone is a host outside the story's cluster: it creates one, unless it has addresses to join.
func lone(s *story, name string, join ...string) *sim.Node {
	random := randomReader{rand.New(rand.NewPCG(s.params.Seed, uint64(len(name))))}
	return s.world.AddNode(model.NodeID(name), vfs.NewMemFS(s.params.Seed+uint64(len(name))), 1,
		func(rt runtime.Runtime) error {
			data, err := actors.OpenData(rt.FS(), random, len(join) > 0)
			if err != nil {
				return err
			}
			opt := actors.DefaultOptions()
			opt.Tick, opt.HeartbeatInterval, opt.Join = masterHeartbeatInterval/10, heartbeatInterval, join
			opt.Worker = &messages.WorkerRow{
				DiskType: "nvme", Host: name, Address: name, Version: "sim", Incarnation: rt.Incarnation(),
			}
			_, err = actors.Start(rt, data, opt)
			return err
		})
}

func (p *probe) workers() []string {
	nodes, _ := p.story.master().catalog.Workers()
	return nodes
}

func TestStory_ANodeJoinsThroughANameWithDeadAndWaitingNodes(t *testing.T) {
	p := newClusterProbe(t, 900, 3)
	lone(p.story, "waiting", "nobody")
	lone(p.story, "newcomer", "nobody+waiting+"+p.story.hosts[1].node.Address())
	require.True(t, p.story.world.RunUntil(func() bool { return slices.Contains(p.workers(), "newcomer") },
		10*time.Second))
	assert.Empty(t, p.story.bad)
}

func TestStory_AStrangerBehindAJoinNameDoesNoHarm(t *testing.T) {
	p := newClusterProbe(t, 901, 3)
	p.host = p.story.master()
	require.Nil(t, p.put("/models/a", "value", nil).Error)
	stranger, join := lone(p.story, "the-stranger"), []string{p.host.node.Address()}
	member := lone(p.story, "member", join...)
	p.story.world.Run(5 * time.Second)
	join[0] += "+the-stranger" // the name gets another address
	for _, h := range p.story.hosts {
		h.turnOff(false) // without a master, the member greets all addresses
	}
	p.story.world.Run(10 * time.Second)
	require.True(t, member.Up(), "%v", member.Halted())
	require.True(t, stranger.Up(), "%v", stranger.Halted())
	for _, h := range p.story.hosts {
		h.turnOn()
	}
	require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), p.story.state())
	assert.Equal(t, "value", p.value("/models/a"))
	assert.Len(t, p.workers(), 4)
}

// The only node in --join answers once, and is lost with the master before the new node is admitted. The new node must
// find the next master through the nodes in that answer. Repair seed 674041901.
func TestStory_ANodeJoinsAfterItsOnlyContactAndTheMasterAreLost(t *testing.T) {
	for _, role := range []string{"master", "follower"} {
		t.Run("the contact is a "+role, func(t *testing.T) {
			s := newClusterProbe(t, 902, 5).story
			s.world.Run(5 * time.Second)
			master := s.master()
			contact := master
			if role == "follower" {
				contact = s.hosts[master.number%len(s.hosts)]
			}
			answered := false
			s.world.Tap(func(_, to model.NodeID, message string, _ int) {
				answered = answered || (to == "newcomer" && strings.HasSuffix(message, "GreetReply"))
			})
			lone(s, "newcomer", contact.node.Address())
			require.True(t, s.world.RunUntil(func() bool { return answered }, time.Second))
			s.world.Cut("newcomer", master.name)
			s.world.Run(100 * time.Millisecond)
			joined := func() bool {
				c := s.masterCatalog()
				if c == nil {
					return false
				}
				nodes, _ := c.Workers()
				return slices.Contains(nodes, "newcomer")
			}
			require.False(t, joined())
			master.turnOff(true)
			contact.turnOff(true)
			require.True(t, s.world.RunUntil(joined, 10*time.Second), "it is not admitted: %s", s.state())
			assert.Empty(t, s.bad)
		})
	}
}
