package volumes_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/volumes"
)

func TestPlan_AWidestVolumeExistsOnlyWhileItSurvivesMore(t *testing.T) {
	slow := func(d *volumes.Disk) { d.Slow = "slow" }
	full := func(d *volumes.Disk) { d.Low, d.Writable, d.CompactionRoom = true, 0, 1<<30 }
	for name, test := range map[string]struct {
		scheme model.Scheme
		disk   string
		change func(*volumes.Disk)
		want   string
	}{
		"a slow rack":          {0, "d", slow, "^[ab] c d$"},
		"a full rack":          {0, "d", full, "^[ab] c d$"},
		"its rack has another": {0, "a", slow, "^$"},
		"a drained rack":       {0, "d", func(d *volumes.Disk) { d.Draining = true }, "^$"},
		"fragments":            {twoPlusTwo.Scheme, "d", slow, "^a b c d$"},
	} {
		c := newCluster("a ssd 100% x/1", "b ssd 100% x/1", "c ssd 100% x/2", "d ssd 100% x/3")
		widest := func() string {
			c.converge(t)
			var members []string
			usable, _ := c.plan()
			for _, u := range usable {
				if u.Widest {
					members = append(members, u.Replicas...)
				}
			}
			slices.Sort(members)
			return strings.Join(members, " ")
		}
		healthy := slices.Clone(c.workers)
		c.change(test.disk, test.change)
		assert.Empty(t, widest(), "%s: no move has asked for it", name)
		c.entries[volumes.Class{Tier: model.TierCritical, Scheme: test.scheme, Widest: true}] = []string{""}
		assert.Regexp(t, test.want, widest(), name)
		c.workers = healthy
		assert.Empty(t, widest(), "%s: the disk has recovered", name)
	}
}

// 2+2 survives a datacenter only with two fragments in the single rack of y. Otherwise it can survive two racks.
func TestPlan_AWidestVolumeKeepsARackThatOthersGiveUpForADatacenter(t *testing.T) {
	c := newCluster("a ssd 100% x/1", "b ssd 100% x/2", "c ssd 100% x/3", "d ssd 100% y/1", "e ssd 100% y/1")
	class := volumes.Class{Tier: model.TierCritical, Scheme: twoPlusTwo.Scheme, Widest: true}
	c.entries[class] = []string{""}
	c.converge(t)
	assert.Empty(t, c.coded())
	c.owed = map[volumes.Class]volumes.Owed{class: {Survives: durability.Survival{2, 2, 2, 0}}}
	c.converge(t)
	if assert.Len(t, c.coded(), 1) {
		assert.Subset(t, c.coded()[0].Nodes(), []string{"a", "b", "c"})
	}
}
