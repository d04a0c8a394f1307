package volumes_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/cluster/volumes"
	"tiercel/messages"
)

func beyondWatermark(w *volumes.Disk) { w.Free, w.Watermark = 7, "93 % of its disk are used" }

func hangs(w *volumes.Disk) { w.Failing, w.Writable, w.Low = "it has not answered", 0, true }

func TestPlan_NearlyFullDisksTakeOverFromAWorkerThatFails(t *testing.T) {
	for name, fail := range map[string]func(*volumes.Disk){
		"its disk hangs": hangs,
		"it is dead":     func(w *volumes.Disk) { w.State, w.Reached = messages.WorkerState_UNREACHABLE, false },
	} {
		c := newCluster("a ssd", "b ssd 20%", "c ssd 20%")
		c.converge(t)
		c.change("b", beyondWatermark)
		c.change("c", beyondWatermark)
		c.converge(t)
		c.change("a", fail)
		c.converge(t)
		for _, tier := range model.Tiers {
			assert.NotEmpty(t, c.on(tier), "%s: tier %d has no volume", name, tier)
			assert.NotContains(t, strings.Join(c.on(tier), " "), "a", "%s: tier %d waits for it", name, tier)
		}
	}
}

func TestPlan_NearlyFullDisksGetNoVolumeWithoutNeed(t *testing.T) {
	c := newCluster("a ssd", "b ssd", "c ssd", "d ssd")
	c.change("a", hangs)
	c.change("b", beyondWatermark)
	c.converge(t)
	assert.Equal(t, []string{"c d", "c d"}, c.on(model.TierCritical), "there is another place")
}

func TestPlan_AFullDiskKeepsVolumesForCompaction(t *testing.T) {
	for name, fill := range map[string]func(*volumes.Disk){
		"beyond the watermark": beyondWatermark,
		"in its reserve":       func(w *volumes.Disk) { w.Writable, w.Low, w.CompactionRoom = 0, true, 5 },
	} {
		c := newCluster("a ssd")
		c.change("a", fill)
		c.converge(t)
		for _, tier := range model.Tiers {
			assert.NotEmpty(t, c.on(tier), "%s: tier %d has no volume", name, tier)
		}
	}
}

func TestPlan_ATierLeavesADiskThatIsTooFullForItsClass(t *testing.T) {
	c := newCluster("a hdd", "b ssd", "c ssd")
	c.converge(t)
	assert.Contains(t, c.on(model.TierRebuildable), "a")
	c.change("a", func(w *volumes.Disk) { w.Crowded[model.TierRebuildable] = true })
	c.converge(t)
	assert.NotContains(t, c.on(model.TierRebuildable), "a")
	assert.Contains(t, c.on(model.TierCritical)[0], "a")
}

func TestPlan_GivesUpACopyOnAFullDiskOnlyIfTheOthersHavePlentyOfRoom(t *testing.T) {
	for tight, copies := range map[bool]int{true: 3, false: 2} {
		c := newCluster("a ssd", "b ssd", "c ssd")
		c.converge(t)
		c.change("a", func(w *volumes.Disk) { w.Crowded[model.TierCritical] = true })
		c.change("b", func(w *volumes.Disk) { w.Tight[model.TierCritical] = tight })
		c.converge(t)
		assert.Len(t, strings.Fields(c.on(model.TierCritical)[0]), copies)
	}
}

func TestPlan_VolumesLeaveDisksThatBlockAJobUnlessThatCostsACopy(t *testing.T) {
	c := newCluster("a ssd 20%", "b ssd 20%", "c ssd 20%", "d hdd 35%", "e hdd 35%")
	for _, node := range []string{"a", "b", "c"} {
		c.change(node, func(w *volumes.Disk) { w.CrowdedForJobs = true })
	}
	c.converge(t)
	assert.NotContains(t, c.on(model.TierImportant), "d e")
	critical := c.on(model.TierCritical)
	c.job = true
	c.converge(t)
	assert.Contains(t, c.on(model.TierImportant), "d e")
	assert.Equal(t, critical, c.on(model.TierCritical))
}
