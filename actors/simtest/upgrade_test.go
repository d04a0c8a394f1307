package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

func (s *story) version() uint32 { return s.master().catalog.Cluster().ClusterVersion }

// restartAs restarts a host with an older or the newest program.
func (h *host) restartAs(older bool) {
	h.turnOff(false)
	h.older = older
	h.turnOn()
}

func TestStory_AClusterIsUpgradedNodeByNode(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 970, Nodes: 3, Still: true, Upgrade: true})
	p.host = p.story.master()
	paths := p.putMany("before", 5)
	require.EqualValues(t, priorVersion, p.story.version())
	require.Nil(t, p.put("/models/from/a", "x", nil).Error)
	rename := func() *messages.Error {
		return ask[*messages.MutationReply](p, gatewayPath, &messages.EditVersions{
			Header: p.header(), Kind: &messages.EditVersions_MoveDirectory{
				MoveDirectory: &messages.MoveDirectory{Tenant: clientTenant, From: "/models/from/", To: "/models/to/"},
			},
		}).Error
	}
	for i, h := range p.story.hosts {
		h.restartAs(false)
		require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), p.story.state())
		p.host = p.story.master()
		p.requireThere(paths)
		paths = append(paths, p.putMany("during-"+string(h.name), 5)...)
		if i < 2 {
			p.story.world.Run(5 * time.Second)
			require.EqualValues(t, priorVersion, p.story.version(), "%s is not upgraded yet", p.story.hosts[2].name)
			assert.Contains(t, rename().GetMessage(), "this needs cluster version")
		}
	}
	require.True(t, p.story.world.RunUntil(func() bool { return p.story.version() == nextVersion }, 10*time.Second))
	p.wholeAgain("with the newer program")
	assert.Nil(t, rename())
	p.story.checkVersion()

	// There is no way back: the older program could not follow the log.
	victim := p.story.other(p.story.master())
	victim.restartAs(true)
	require.True(t, p.story.world.RunUntil(func() bool { return victim.node.Halted() != nil }, 5*time.Second))
	assert.False(t, victim.node.Up(), "it ends at the first entry that it does not know")
	assert.ErrorContains(t, victim.node.Halted(), "upgrade this node")
	p.requireThere(paths)
	victim.restartAs(false)
	require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), p.story.state())
	p.wholeAgain("after the way back was tried")
	require.Empty(t, p.story.bad)
}

func TestStory_AnOperatorHoldsTheVersionBack(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 971, Nodes: 3, Still: true, Upgrade: true})
	p.host = p.story.master()
	hold := func(yes bool) {
		settings := proto.CloneOf(p.story.master().catalog.Cluster().Settings)
		settings.HoldVersion = yes
		require.Nil(t, ask[*messages.ChangeClusterReply](p, gatewayPath,
			&messages.ChangeSettings{Header: p.header(), Settings: settings}).Error)
	}
	hold(true)
	for _, h := range p.story.hosts {
		h.restartAs(false)
		require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), p.story.state())
	}
	p.story.world.Run(10 * time.Second)
	require.EqualValues(t, priorVersion, p.story.version())
	p.story.hosts[0].restartAs(true)
	require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), "there is a way back: %s", p.story.state())
	p.story.hosts[0].restartAs(false)
	require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), p.story.state())
	p.host = p.story.master()
	hold(false)
	require.True(t, p.story.world.RunUntil(func() bool { return p.story.version() == nextVersion }, 10*time.Second))
	require.Empty(t, p.story.bad)
}
