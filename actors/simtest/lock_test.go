package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// It plays space seeds in which all directories have a default retention, and the master's date jumps.
func TestLockSeeds(t *testing.T) {
	sum := playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		on := drawCombination(seed)
		on.wrongClocks = true
		for i, d := range on.dirs {
			if d != on.filler {
				d.versioned, d.keep, d.retain = true, time.Duration(i%2)*time.Second, 8*time.Second
			}
		}
		on.drawNewest(seed) // again, because a directory that keeps all its versions has no such rule
		return playSpace(t, on).a.fired
	})
	for _, what := range []string{"locked version kept", "delete of a version", "version expired"} {
		assert.True(t, sum.seeds < 8 || sum.fired[what] > 0, "never seen: %s", what)
	}
}

func TestStory_ALockedVersionOutlivesWrongClocksFailoversAndCompaction(t *testing.T) {
	const retention = 5 * time.Minute
	p := newClusterProbe(t, 1720, 3)
	rule := &messages.SetVersioning{
		Tenant: clientTenant, Prefix: "/models/", State: messages.VersioningState_VERSIONING_ENABLED, SetKeep: true,
		KeepSeconds: 1, Lock: &messages.LockRule{Mode: uint32(model.Compliance), Seconds: wholeSeconds(retention)},
	}
	require.Nil(t, ask[*messages.MutationReply](p, gatewayPath,
		&messages.EditVersions{Header: p.header(), Kind: &messages.EditVersions_Rule{Rule: rule}}).Error)
	began := p.story.world.Now()
	locked := p.put("/models/a", "locked", nil).Result.Version
	p.put("/models/a", "newer", nil)
	all := func() []string {
		values, _ := p.valuesOf(&messages.List{Prefix: "/models/", Of: messages.List_VERSIONS})
		return values
	}
	for _, h := range p.story.hosts {
		h.node.SetWallClock(48 * time.Hour)
	}
	p.fill(24, model.TierCritical, map[string]string{})
	master := p.story.master()
	p.host = p.story.other(master)
	master.turnOff(true)
	master.turnOn()
	require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute))
	p.wholeAgain("after a failover")
	require.True(t, p.story.world.RunUntil(p.compacted, 2*time.Minute), "not compacted: %v", p.volumes())

	p.story.world.Run(retention - time.Second - p.story.world.Now().Sub(began))
	purge := &messages.ChangeVersion{
		Tenant: clientTenant, Path: "/models/a", VersionId: locked, Action: messages.ChangeVersion_DELETE,
		BypassGovernance: true,
	}
	reply := ask[*messages.MutationReply](p, gatewayPath,
		&messages.EditVersions{Header: p.header(), Kind: &messages.EditVersions_Version{Version: purge}})
	assert.Equal(t, model.ReasonCompliance, reply.Error.GetDetails()[model.DetailReason])
	assert.Equal(t, []string{"newer", "locked"}, all(), "a locked version is gone")
	p.story.world.Run(time.Minute)
	assert.Equal(t, []string{"newer"}, all(), "it expires when its retention has ended")
}
