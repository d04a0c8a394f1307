package volumes_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/cluster/volumes"
	"tiercel/messages"
)

func beyondWatermark(w *volumes.Worker) { w.Free, w.Watermark = 7, "93 % of its disk are used" }

func hangs(w *volumes.Worker) { w.Failing, w.Writable, w.Low = "it has not answered", 0, true }

func TestPlan_NearlyFullDisksTakeOverFromAWorkerThatFails(t *testing.T) {
	for name, fail := range map[string]func(*volumes.Worker){
		"its disk hangs": hangs,
		"it is dead":     func(w *volumes.Worker) { w.State, w.Reached = messages.WorkerState_UNREACHABLE, false },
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
	c := newCluster("a ssd")
	c.change("a", beyondWatermark)
	c.converge(t)
	assert.Empty(t, c.rows, "no worker has failed")

	c = newCluster("a ssd", "b ssd", "c ssd", "d ssd")
	c.change("a", hangs)
	c.change("b", beyondWatermark)
	c.converge(t)
	assert.Equal(t, []string{"c d", "c d"}, c.on(model.TierCritical), "there is another place")
}
