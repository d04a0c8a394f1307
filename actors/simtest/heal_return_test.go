package simtest

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestStory_AWorkerThatReturnsIsNotCopiedToAnew(t *testing.T) {
	p := filled(t, 1002, 5)
	victim := p.other()
	held := p.holds(victim)
	require.NotEmpty(t, held)
	victim.turnOff(false)
	require.True(t, p.story.world.RunUntil(func() bool {
		return p.story.master() != nil && p.stateOf(victim) == messages.WorkerState_DEGRADED
	}, time.Minute))
	copied := 0
	p.story.watchCopied(func(bytes int) { copied += bytes })
	victim.turnOn()
	p.story.world.Run(20 * heartbeatInterval)
	p.wholeAgain("after its return")
	assert.Subset(t, p.holds(victim), held, "what it held when it left it still holds")
	// Volumes that were open when it left may be settled by their tails, nothing more.
	assert.Less(t, copied, 2*64<<10)
	p.readBack()
}

func TestStory_ADecommissionedWorkerReturnsWithTheCopiesThatNoHostCouldTake(t *testing.T) {
	p := filled(t, 1002, 3)
	victim := p.other()
	generations := func() map[uint64]uint64 {
		all := make(map[uint64]uint64)
		for id := range p.membersOf(model.TierCritical, victim) {
			row, _ := p.story.master().catalog.Volume(id)
			all[id] = replicaOn(row, victim).ReplicaGen
		}
		return all
	}
	stat := func() *messages.VolumeRow {
		return ask[*messages.StatReply](p, gatewayPath,
			&messages.Stat{Header: p.header(), Tenant: clientTenant, Path: "/models/0"}).Volumes[0]
	}
	id := stat().Id
	before := generations()[id]
	require.NotZero(t, before)
	victim.turnOff(false)
	p.awaitState(victim, messages.WorkerState_DECOMMISSIONED)
	p.story.world.Run(30 * time.Second)
	p.wholeAgain("without the worker")
	assert.False(t, slices.ContainsFunc(p.jobs(messages.JobKind_EVACUATION), (*messages.JobRow).Active))
	assert.Len(t, stat().Members, 2, "a receipt does not count the copy")

	victim.turnOn()
	p.awaitState(victim, messages.WorkerState_HEALTHY)
	p.wholeAgain("after its return")
	assert.Equal(t, before, generations()[id])
	assert.Len(t, stat().Members, 3)
	p.readBack()
}

// Invariant 27. The operator seeds rarely reach this. Nine nodes have five voters, so any two may be lost.
func TestStory_ALateWorkerKeepsACopyWhoseReplacementsAreLost(t *testing.T) {
	p := filled(t, 1002, 9)
	const path = "/sessions/0" // of tier 2, so it has two copies
	p.host = p.story.master()
	holders := func() []*host {
		row := ask[*messages.StatReply](p, gatewayPath,
			&messages.Stat{Header: p.header(), Tenant: clientTenant, Path: path}).Volumes[0]
		return slices.DeleteFunc(slices.Clone(p.story.hosts), func(h *host) bool { return replicaOn(row, h) == nil })
	}
	first := holders()
	late := first[slices.IndexFunc(first, func(h *host) bool { return h != p.host })]
	late.turnOff(false)
	p.awaitState(late, messages.WorkerState_DECOMMISSIONED)
	p.wholeAgain("without the worker")

	lost := holders()
	require.Len(t, lost, 2)
	require.False(t, slices.Contains(lost, late), "its copy has been replaced")
	for _, h := range lost {
		h.turnOff(false)
	}
	for _, h := range lost {
		p.awaitState(h, messages.WorkerState_DECOMMISSIONED)
	}
	late.turnOn()
	p.awaitState(late, messages.WorkerState_HEALTHY)
	p.story.world.Run(2 * time.Minute)
	p.host = p.story.master()
	require.True(t, slices.Contains(holders(), late), "the only intact copy is not adopted")
	assert.Equal(t, "value sessions 0", p.value(path))
	assert.Empty(t, p.story.bad)
}
