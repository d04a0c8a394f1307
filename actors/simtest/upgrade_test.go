package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func (s *story) version() uint32 { return s.master().catalog.Cluster().ClusterVersion }

// restartAs restarts a host with an older or the newest program.
func (h *host) restartAs(older bool) {
	h.turnOff(false)
	h.older = older
	h.turnOn()
}

func (p *probe) finalize() *messages.FinalizeUpgradeReply {
	return ask[*messages.FinalizeUpgradeReply](p, gatewayPath, &messages.FinalizeUpgrade{Header: p.header()})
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
		p.story.world.Run(5 * time.Second)
		if i < 2 {
			assert.Contains(t, p.finalize().Error.GetMessage(), "upgrade it first")
		}
		require.EqualValues(t, priorVersion, p.story.version())
		assert.Contains(t, rename().GetMessage(), "this needs cluster version")
	}
	require.True(t, p.finalize().Raised)
	again := p.finalize()
	assert.Nil(t, again.Error)
	assert.False(t, again.Raised)
	assert.EqualValues(t, nextVersion, again.Version)
	assert.Nil(t, rename(), "the gateway that has relayed the finalization needs no announcement")
	p.story.world.Run(2 * time.Second) // until the other gateways have the new version
	p.wholeAgain("with the newer program")
	p.story.checkVersion()

	// There is no way back: the older program could not follow the log.
	p.host = p.story.master()
	victim := p.story.other(p.host)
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

func TestStory_AfterTheFinalizationNoOldEntryIsNeeded(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 973, Nodes: 3, Still: true, Upgrade: true})
	for _, h := range p.story.hosts {
		h.restartAs(false)
		require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), p.story.state())
	}
	p.host = p.story.master()
	p.journaled()
	p.story.world.Run(10 * time.Second)
	absent := p.story.other(p.host)
	absent.turnOff(false)
	require.True(t, p.finalize().Raised)
	finalizedAt := p.host.catalog.Cluster().FinalizedAt
	require.NotZero(t, finalizedAt)

	// The cluster is idle, so nothing else causes a checkpoint or a snapshot.
	p.story.world.Run(2 * time.Second)
	absent.turnOn()
	archived := func() bool { return p.archive().CheckpointIndex >= finalizedAt }
	assert.True(t, p.story.world.RunUntil(archived, time.Minute), "no checkpoint follows the finalization")
	require.True(t, p.story.checkAgreement())
	p.story.checkOldEntriesAreUnneeded()
	require.Empty(t, p.story.bad)
}

func TestStory_AllNodesCanGoBackUntilTheUpgradeIsFinalized(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 971, Nodes: 3, Still: true, Upgrade: true})
	var paths []string
	for _, older := range []bool{false, true} {
		for _, h := range p.story.hosts {
			h.restartAs(older)
			require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), p.story.state())
			p.host = p.story.master()
			paths = append(paths, p.putMany(fmt.Sprint(older, h.name), 3)...)
		}
		p.story.world.Run(time.Minute)
		require.EqualValues(t, priorVersion, p.story.version(), "nothing but an operator raises the version")
	}
	assert.False(t, p.finalize().Raised, "the catalog has forgotten the newer program")
	p.requireThere(paths)
	p.wholeAgain("after the downgrade")
	require.Empty(t, p.story.bad)
}

func TestStory_AWorkerThatWasDowngradedDuringTheFinalizationExits(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 972, Nodes: 4, Still: true, Upgrade: true})
	for _, h := range p.story.hosts {
		h.restartAs(false)
		require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), p.story.state())
	}
	p.story.world.Run(10 * time.Second)
	p.host = p.story.master()
	worker := p.story.hosts[slices.IndexFunc(p.story.hosts, func(h *host) bool { return !h.votes() })]
	worker.turnOff(false)
	require.True(t, p.finalize().Raised)
	worker.older = true
	worker.turnOn()
	require.True(t, p.story.world.RunUntil(func() bool { return worker.node.Halted() != nil }, 10*time.Second),
		"it has no log that could stop it")
	assert.ErrorContains(t, worker.node.Halted(), "upgrade this node")
}
