package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// A sole voter enters a joint configuration without any other node, so tier 1 must still wait for a second log.
func TestStory_TierOneSurvivesTheLossOfASoleVoterWhileTheClusterGrows(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 700, Nodes: 2, observe: observe})
	s, master := p.story, p.story.master()
	p.host = master
	s.world.Run(3 * time.Second) // volumes of the time when the master was alone are sealed
	added := s.addHost()
	require.True(t, s.world.RunUntil(func() bool { return len(master.conf().Learners) == 2 }, time.Minute))
	added.node.Stall(messages.LogPath, 2*time.Second) // so that it is promoted under a steady load
	others := slices.DeleteFunc(s.currentHosts(), func(h *host) bool { return h == master })
	for _, h := range others {
		s.world.SetDelay(master.name, h.name, sim.Span{Min: 10 * time.Millisecond, Max: 20 * time.Millisecond})
	}

	sent := make(map[uint64]string)
	joint := func() bool { return logconf.Joint(master.conf()) }
	for !s.world.RunUntil(joint, 5*time.Millisecond) {
		require.Less(t, len(sent), 2000, "the configuration did not change")
		path := fmt.Sprintf("/models/%d", len(sent))
		p.sendTier(path, path, model.TierCritical)
		sent[p.next] = path
	}
	for _, h := range others {
		h.turnOff(false)
	}
	s.world.Run(5 * time.Second) // the master steps down
	master.turnOff(true)
	assert.Empty(t, s.bad)
	assert.Positive(t, s.fired["second log checked"])

	var acknowledged []string
	for _, m := range p.got {
		if r, ok := m.(*messages.PutReply); ok && r.Error == nil {
			acknowledged = append(acknowledged, sent[r.Header.Request])
		}
	}
	require.NotEmpty(t, acknowledged)
	p.takeOverOnLongestLog(others)
	for _, path := range acknowledged {
		stat := &messages.Stat{Header: p.header(), Tenant: clientTenant, Path: path}
		assert.NotNil(t, ask[*messages.StatReply](p, gatewayPath, stat).Row, "%s is lost", path)
	}
}

// takeOverOnLongestLog makes one of the stopped hosts the master, and the probe's host.
func (p *probe) takeOverOnLongestLog(hosts []*host) {
	random := randomReader{p.story.random}
	var longest uint64
	for _, h := range hosts {
		if plan, err := actors.TakeOver(h.node.FS(), nil, random, false); err == nil && plan.At > longest {
			p.host, longest = h, plan.At
		}
	}
	_, err := actors.TakeOver(p.host.node.FS(), nil, random, true)
	require.NoError(p.t, err)
	p.host.turnOn()
	p.waitReady()
}

// If the protection lasted longer, no seed would destroy the first master.
func TestIsSoleVoter_OnlyUntilTheLearnersArePromoted(t *testing.T) {
	s := newClusterProbe(t, 700, 2).story
	assert.True(t, s.isSoleVoter(s.master()))
	assert.False(t, s.isSoleVoter(s.standby()))

	s.addHost()
	s.addHost()
	promoted := func() bool { return !slices.ContainsFunc(s.hosts, s.isSoleVoter) }
	require.True(t, s.world.RunUntil(promoted, time.Second))
	lost := s.master()
	s.destroy(lost)
	assert.True(t, s.world.RunUntil(func() bool { return s.master() != lost && s.serving() }, time.Minute), s.state())
}
