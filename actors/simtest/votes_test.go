package simtest

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/messages"
)

func (h *host) hasVote() bool {
	m := h.story.master()
	return m != nil && h.data != nil && slices.Contains(m.conf().Voters, h.data.Dir.Identity().RaftID)
}

// afterVoteMoved returns a probe at a node whose vote has moved to an SSD. If uninformed is set, the node's log misses
// the end of that change.
func afterVoteMoved(t *testing.T, uninformed bool) *probe {
	p := newClusterProbe(t, 24, 3)
	s := p.story
	s.world.Run(20 * heartbeatInterval) // the NVMe becomes master
	p.host = onDisk(s, "hdd")
	require.True(t, p.host.hasVote())
	require.Nil(t, p.put("/models/a", "a", nil).Error)
	ssd := s.addHost()
	require.True(t, s.world.RunUntil(ssd.hasVote, time.Minute))
	if uninformed {
		p.host.turnOff(false)
		s.world.Run(heartbeatInterval)
		p.host.turnOn()
	}
	s.world.Run(10 * heartbeatInterval)
	require.False(t, p.host.hasVote())
	require.False(t, p.host.data.Dir.Identity().HeldLog)
	require.True(t, uninformed || p.host.node.Incarnation() == 1, "it has restarted")
	require.Len(t, s.master().conf().Voters, 3)
	return p
}

func TestStory_AVoteMovesToAnSSDAndBackWhenAVoterIsLost(t *testing.T) {
	p := afterVoteMoved(t, false)
	s := p.story
	s.master().turnOff(false)
	require.True(t, s.world.RunUntil(p.host.hasVote, time.Minute), s.state())
	s.world.Run(2 * heartbeatInterval)
	require.Nil(t, p.put("/models/b", "b", nil).Error)
	require.Empty(t, s.bad)
}

func TestStory_AReplacedVoterGivesUpItsLogAndSurvivesATakeover(t *testing.T) {
	for _, uninformed := range []bool{false, true} {
		p := afterVoteMoved(t, uninformed)
		s, former, master := p.story, p.host, p.story.master()
		p.remove("/models/a")
		former.turnOff(false)
		_, err := actors.TakeOver(former.node.FS(), nil, randomReader{s.random}, actors.TakeoverPlan)
		require.Error(t, err, "it has no log")
		assert.Contains(t, former.node.FS().Names(), "quarantine/removed-from-log/reason.txt")
		former.turnOn()
		p.waitReady()

		for _, h := range s.hosts {
			if h != former {
				h.turnOff(false)
			}
		}
		s.world.Run(5 * time.Second)
		stat := ask[*messages.StatReply](p, gatewayPath,
			&messages.Stat{Header: p.header(), Tenant: clientTenant, Path: "/models/a"})
		assert.Contains(t, stat.Error.GetMessage(), "holds no catalog")

		before := former.data.Dir.Identity()
		_, err = actors.TakeOver(master.node.FS(), nil, randomReader{s.random}, actors.TakeoverApply)
		require.NoError(t, err)
		master.turnOn()
		require.True(t, s.world.RunUntil(func() bool {
			return s.serving() && former.data.Dir.Identity().Generation == 2
		}, time.Minute), s.state())
		assert.Equal(t, before.NodeID, former.data.Dir.Identity().NodeID, "it keeps its volumes")
		require.Nil(t, p.put("/models/b", "b", nil).Error)
		require.Empty(t, s.bad)
	}
}
