package simtest

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

func TestStory_WhoAsksHowThingsStandHearsSoonThatThereIsNoMasterAndWhy(t *testing.T) {
	p := newClusterProbe(t, 9, 3)
	for _, h := range p.story.hosts[1:] {
		h.turnOff(false)
	}
	p.host = p.story.hosts[0]
	require.True(t, p.story.world.RunUntil(func() bool { return !p.host.ready }, 10*time.Second))
	p.story.world.Run(5 * time.Second)

	began := p.story.world.Now()
	const why = "hears 1 of the 3 voters, and 2 must agree"
	w := ask[*messages.ListWorkersReply](p, gatewayPath, &messages.ListWorkers{Header: p.header()})
	assert.Equal(t, "no_master", w.Error.GetCode())
	assert.Contains(t, w.Error.GetMessage(), why+"; start the others: n-2, n-3")
	m := ask[*messages.DescribeMasterReply](p, gatewayPath, &messages.DescribeMaster{Header: p.header()})
	assert.Contains(t, m.Error.GetMessage(), why)
	assert.Less(t, p.story.world.Now().Sub(began), 12*time.Second)
	s := ask[*messages.ClusterStatusReply](p, gatewayPath, &messages.ClusterStatus{Header: p.header()})
	assert.Equal(t, "no_master", s.State)
	assert.True(t, s.Unchecked)
	assert.Contains(t, strings.Join(warning.Texts(s.Warnings), "\n"), why)

	p.story.hosts[1].turnOn()
	require.True(t, p.story.world.RunUntil(func() bool { return p.host.ready }, 20*time.Second))
	m = ask[*messages.DescribeMasterReply](p, gatewayPath, &messages.DescribeMaster{Header: p.header()})
	require.Nil(t, m.Error)
	s = ask[*messages.ClusterStatusReply](p, gatewayPath, &messages.ClusterStatus{Header: p.header()})
	assert.Equal(t, []string{"the new master has not heard from n-3 yet; check again in a few seconds"},
		warning.Texts(s.Warnings))
}

func TestStory_AStandbyWhoseMasterIsGoneSaysHowItCanTakeOver(t *testing.T) {
	p := newClusterProbe(t, 11, 2)
	m := p.story.master()
	for _, h := range p.story.hosts {
		if h != m {
			p.host = h
		}
	}
	m.turnOff(false)
	p.story.world.Run(10 * time.Second)
	r := ask[*messages.DescribeMasterReply](p, gatewayPath, &messages.DescribeMaster{Header: p.header()})
	assert.Contains(t, r.Error.GetMessage(), "tiercel takeover")
}

// A node that is cut off knows what there was, not what there is.
func TestStory_ANodeThatIsCutOffTakesNothingItKnewForTheTruth(t *testing.T) {
	p := newClusterProbe(t, 12, 3)
	master, cutOff := p.story.master(), p.story.hosts[0]
	if cutOff == master {
		cutOff = p.story.hosts[1]
	}
	p.host = master
	require.Nil(t, p.put("/models/old", "old", nil).Error)
	p.host = cutOff
	require.Equal(t, "old", p.value("/models/old"))
	for _, h := range p.story.hosts {
		if h != cutOff {
			p.story.world.Partition(h.name, cutOff.name)
		}
	}
	require.True(t, p.story.world.RunUntil(func() bool { return !cutOff.ready }, 10*time.Second))
	p.host = master
	require.Nil(t, p.put("/models/new", "new", nil).Error)
	require.Nil(t, ask[*messages.MutationReply](p, gatewayPath, &messages.Delete{
		Header: p.header(), Tenant: clientTenant, Path: "/models/old",
	}).Error)

	p.host = cutOff
	stat := func(path string, checked bool) *messages.Stat {
		h := p.header()
		h.CheckedOnly, h.BudgetMs = checked, 20_000
		return &messages.Stat{Header: h, Tenant: clientTenant, Path: path}
	}
	r := ask[*messages.StatReply](p, gatewayPath, stat("/models/old", false))
	assert.NotNil(t, r.Row)
	assert.True(t, r.Unchecked)
	r = ask[*messages.StatReply](p, gatewayPath, stat("/models/new", false))
	assert.Equal(t, "no_master", r.Error.GetCode(), "it exists; a client that gets 404 would recreate it")
	assert.True(t, r.Unchecked)

	// What a write depends on waits for a master.
	p.got = nil
	p.send(gatewayPath, stat("/models/old", true))
	p.story.world.Run(5 * time.Second)
	require.Empty(t, p.got)
	p.story.world.HealAll()
	require.True(t, p.story.world.RunUntil(func() bool { return len(p.got) > 0 }, 15*time.Second))
	assert.Equal(t, "not_found", p.got[0].(*messages.StatReply).Error.GetCode(), "it was deleted meanwhile")
}

// Raft may step down after the log has explained why there is no master.
func TestStory_AFormerMasterKeepsNamingTheMissingVoters(t *testing.T) {
	s := newClusterProbe(t, 1, 3).story
	for _, h := range s.hosts {
		h.tune = func(opt *actors.Options) { opt.ElectionTicks = 500 }
		h.node.Restart()
	}
	s.world.Run(20 * time.Second)
	master := s.master()
	s.world.Isolate(master.name)
	s.world.Run(15 * time.Second)
	assert.Contains(t, master.reason, "hears 1 of the 3 voters")
}
