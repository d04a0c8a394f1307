package simtest

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/events"
	"tiercel/cluster/history"
	"tiercel/messages"
)

func (p *probe) events() []*messages.EventRow {
	question := &messages.ClusterStatus{Header: p.header(), Events: &messages.EventQuery{Limit: events.MaxPage}}
	return ask[*messages.ClusterStatusReply](p, gatewayPath, question).Events.GetEvents()
}

func (p *probe) lastElection() (last *messages.EventRow) {
	for _, e := range p.events() {
		if e.Kind == messages.EventRow_MASTER_ELECTED {
			last = e
		}
	}
	return last
}

func TestStory_EventsTellWhyMastersChangedAndOutliveThem(t *testing.T) {
	p := newClusterProbe(t, 2701, 3)
	first := p.story.master()
	second := p.story.other(first)
	p.host = first
	p.send(gatewayPath, &messages.PromoteWorker{Header: p.header(), Node: string(second.name)})
	p.story.world.Run(3 * time.Second)
	require.Equal(t, "the old master handed over", events.Describe(p.lastElection()).Cause)

	second.turnOff(false)
	diedAt := p.story.world.Now()
	p.story.world.Run(15 * time.Second)
	e := p.lastElection()
	assert.Equal(t, "the old master stopped answering", events.Describe(e).Cause)
	assert.Equal(t, string(second.name), e.Subject)
	assert.InDelta(t, e.AtUnixMs-diedAt.UnixMilli(), e.Election.LeaderlessMs, 500)
	before := p.events()
	assert.True(t, slices.ContainsFunc(before, func(e *messages.EventRow) bool {
		return e.Worker == string(second.name) && e.WorkerState == messages.WorkerState_UNREACHABLE && e.Cause != ""
	}))

	for _, h := range p.story.hosts {
		if h != second {
			h.turnOff(false)
		}
		h.turnOn()
	}
	require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute))
	p.story.world.Run(3 * time.Second)
	for _, h := range p.story.hosts {
		after := h.catalog.Events(&messages.EventQuery{Limit: events.MaxPage}).Events
		require.Greater(t, len(after), len(before))
		for i, e := range before {
			assert.True(t, proto.Equal(e, after[i]), "event %d on %s", e.Id, h.name)
		}
	}
	require.Empty(t, p.story.bad)
}

// Of three nodes another one becomes master. Of two the same one does, with an empty memory.
func TestStory_TheHistoryOutlivesTheMaster(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		p := newProbeOf(t, Params{Seed: 2702, Nodes: nodes, Still: true, History: true})
		hourOn := func(h *host) history.Series {
			p.host = h
			return ask[*messages.ReadHistoryReply](p, messages.HistoryPath,
				&messages.ReadHistory{Header: p.header()}).Points.Hour
		}
		p.story.world.Run(45 * time.Second)
		master := p.story.master()
		master.turnOff(false)
		before := hourOn(p.story.other(master))
		require.GreaterOrEqual(t, len(before), 3)
		assert.InDelta(t, 5*nodes, history.Requests(before[2].Traffic[0]), 2, "the traffic of all nodes")
		assert.EqualValues(t, nodes, before[2].HealthyWorkers)
		p.story.world.Run(5 * time.Second)
		master.turnOn()
		p.story.world.Run(30 * time.Second)
		for _, h := range p.story.hosts {
			after := hourOn(h)
			require.True(t, len(after) > len(before) && proto.Equal(before[0], after[0]), "%s lacks points", h.name)
		}
	}
}
