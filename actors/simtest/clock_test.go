package simtest

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

const decades = 20 * 365 * 24 * time.Hour

// expired reports whether any catalog says that the licence has ended.
func (s *story) expired() bool {
	for _, h := range s.currentHosts() {
		if h.node.Up() && h.catalog != nil && h.catalog.Cluster().GetLicense().GetExpired() {
			return true
		}
	}
	return false
}

func TestStory_OneWrongClockEndsNoLicence(t *testing.T) {
	p := newClusterProbe(t, 1300, 3)
	p.story.master().node.SetWallClock(decades)
	require.False(t, p.story.world.RunUntil(p.story.expired, 10*time.Second), "the master's clock is wrong")
	p.host = p.story.master()
	require.Nil(t, p.asked("/new", model.TierCritical).Error)

	// A node with a wrong clock becomes master.
	old := p.story.master()
	old.node.SetWallClock(0)
	for _, h := range p.story.hosts {
		if h != old {
			h.node.SetWallClock(0)
		}
	}
	next := p.story.hosts[0]
	if next == old {
		next = p.story.hosts[1]
	}
	next.node.SetWallClock(decades)
	old.turnOff(false)
	require.True(t, p.story.world.RunUntil(func() bool {
		m := p.story.master()
		return m != nil && m != old && m.ready
	}, 20*time.Second), p.story.state())
	require.False(t, p.story.world.RunUntil(p.story.expired, 5*time.Second), "%s", p.story.master().name)
	assert.Empty(t, p.story.bad)
}

func TestStory_ALicenceThatEndedByWrongClocksGoesOnWhenTheyAreRight(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		p := newClusterProbe(t, 1310, nodes)
		for _, h := range p.story.hosts {
			h.node.SetWallClock(decades)
		}
		require.True(t, p.story.world.RunUntil(p.story.expired, 10*time.Second), "all clocks agree, so it is believed")
		p.host = p.story.master()
		if nodes > 1 {
			r := ask[*messages.ClusterStatusReply](p, gatewayPath, &messages.ClusterStatus{Header: p.header()})
			assert.Equal(t, "healthy", r.State, "an expiry costs no copies")
		}
		require.Nil(t, p.put("/models/a", "while expired", nil).Error)
		for _, h := range p.story.hosts {
			h.node.SetWallClock(0)
		}
		require.True(t, p.story.world.RunUntil(func() bool { return !p.story.expired() }, 10*time.Second),
			"%d nodes", nodes)
		if nodes > 1 {
			require.True(t, p.story.world.RunUntil(func() bool {
				return p.copiesOf(model.TierCritical) == 3
			}, 5*time.Minute), "%v", p.catalogRows())
		}
		assert.Equal(t, "while expired", p.value("/models/a"))
		assert.Empty(t, p.story.bad)
	}
}

func TestStory_ALicenceGoesOnAfterAClockWasAheadByMinutesAndThenByYears(t *testing.T) {
	p := newClusterProbe(t, 1315, 1)
	for _, by := range []time.Duration{decades, 90 * time.Second, decades, 0} {
		p.story.master().node.SetWallClock(by)
		follows := func() bool { return p.story.expired() == (by == decades) }
		require.True(t, p.story.world.RunUntil(follows, 10*time.Second), "the clock is ahead by %v", by)
	}
	assert.Empty(t, p.story.bad)
}

func TestStory_TheStatusNamesTheNodeWhoseClockIsWrong(t *testing.T) {
	p := newClusterProbe(t, 1320, 3)
	warnings := func() string {
		p.story.world.Run(5 * time.Second)
		return strings.Join(warning.Texts(ask[*messages.ClusterStatusReply](p, gatewayPath,
			&messages.ClusterStatus{Header: p.header()}).Warnings), "\n")
	}
	require.Empty(t, warnings())
	for _, h := range p.story.hosts { // the master among them
		h.node.SetWallClock(-2 * time.Hour)
		assert.Contains(t, warnings(),
			"the clock of "+string(h.name)+" is 2 hours behind most others: correct it on that machine")
		h.node.SetWallClock(0)
	}
	assert.Empty(t, warnings())
	assert.Empty(t, p.story.bad)
}
