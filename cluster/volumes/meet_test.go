package volumes_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/volumes"
	"tiercel/messages"
)

// The file of a new volume may take long to make: the worker is busy, or its disk hangs.
func TestPlan_AVolumeIsNotSealedForOneThatIsStillBeingOpened(t *testing.T) {
	t.Run("for a better place", func(t *testing.T) {
		c := newCluster("a ssd", "b ssd")
		c.converge(t)
		c.join("c hdd")
		_, actions := c.plan()
		before := c.next
		c.apply(actions)
		c.opening = make(map[uint64]bool)
		for id := before; id < c.next; id++ {
			c.opening[id] = true
		}
		usable, actions := c.plan()
		assert.Empty(t, of(3, actions))
		assert.NotEmpty(t, usableOf(3, usable), "writes continue")
		c.opening = nil
		_, actions = c.plan()
		assert.NotEmpty(t, of(3, actions), "now the old ones are sealed")
	})
	t.Run("as one too many", func(t *testing.T) {
		c := newCluster("a ssd", "b ssd", "c ssd")
		c.converge(t)
		require.Equal(t, []string{"a", "b", "c"}, c.on(3))
		again := &messages.VolumeRow{
			Id: 99, Tier: 3, State: messages.VolumeState_OPEN, Generation: 1,
			Members: []*messages.VolumeMember{{Disk: "a"}},
		}
		c.rows = append([]*messages.VolumeRow{again}, c.rows...)
		c.opening = map[uint64]bool{99: true}
		usable, actions := c.plan()
		assert.Empty(t, of(3, actions))
		assert.Len(t, usableOf(3, usable), 3)
	})
}

func usableOf(t model.Tier, usable []volumes.Usable) (out []volumes.Usable) {
	for _, u := range usable {
		if u.Tier == t {
			out = append(out, u)
		}
	}
	return out
}

func TestPlan_ABusyWorkerStillGetsTheVolumesThatSuitItBest(t *testing.T) {
	c := newCluster("a hdd", "b ssd")
	c.change("a", func(w *volumes.Disk) { w.IOLoad, w.Latency, w.HasLatency = 1, 1e9, true })
	c.converge(t)
	assert.Equal(t, []string{"a", "a", "b"}, c.on(3))
	assert.Empty(t, c.causes[3], "no volume is made where it is soon to move")
}

func TestPlan_WorkersOnOneHostTakeTurnsAsPrimary(t *testing.T) {
	c := newCluster("a ssd", "b ssd", "c ssd")
	for _, node := range []string{"a", "b"} {
		c.change(node, func(w *volumes.Disk) { w.Host = "one" })
	}
	c.converge(t)
	leads := make(map[string]bool)
	for _, row := range c.rows {
		if row.Tier == 2 {
			leads[row.Members[0].Disk] = true
		}
	}
	assert.Len(t, leads, 3, "each of them")
}

func TestPlan_ATierThatWantsFewerCopiesKeepsThemWhileAWorkerIsMissing(t *testing.T) {
	c := newCluster("a ssd", "b ssd", "c ssd")
	c.tiers = []*messages.TierRow{{Tier: 2, Copies: 3}}
	c.converge(t)
	clear(c.causes)
	before := []string{"a b c", "a b c", "a b c"}
	require.Equal(t, before, c.on(2))
	c.tiers = []*messages.TierRow{{Tier: 2, Copies: 2}}
	suspect := func(why string) {
		for _, node := range []string{"b", "c"} {
			c.change(node, func(w *volumes.Disk) { w.Suspect = why })
		}
		c.converge(t)
	}
	suspect("its link broke")
	assert.Equal(t, before, c.on(2), "one copy would be fewer than the tier asks for")
	suspect("")
	assert.Contains(t, c.causes[2], volumes.CauseFewerCopies)
}

func TestPlan_AWriteWaitsForMoreCopiesAndForNothingElse(t *testing.T) {
	c := newCluster("a ssd", "b ssd")
	c.converge(t)
	c.join("c hdd") // a better place for rebuildable data, and a third copy of critical data
	usable, actions := c.plan()
	for tier, waits := range map[model.Tier]bool{1: true, 3: false} {
		require.NotEmpty(t, of(tier, actions), "the volumes of tier %d move", tier)
		require.NotEmpty(t, usableOf(tier, usable), "tier %d", tier)
		for _, u := range usableOf(tier, usable) {
			assert.Equal(t, waits, u.ReplacementPending, "tier %d", tier)
		}
	}
}
