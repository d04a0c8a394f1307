package durability

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
)

// topologyOf returns equal hosts in one rack.
func topologyOf(hosts, disksOnEach int) *Topology {
	var t Topology
	for i := range hosts * disksOnEach {
		t.Add(Location{Host: fmt.Sprint(i % hosts), Disk: fmt.Sprint(i)})
	}
	return &t
}

func TestShapeOf_ASchemeHasAMemberForEachFragment(t *testing.T) {
	assert.Equal(t, Shape{Members: 3, Need: 1, PerHost: 1}, ShapeOf(model.Replicated, 3))
	assert.Equal(t, Shape{Members: 6, Need: 4, PerHost: 1}, ShapeOf(model.SchemeOf(4, 2), 3))
}

func TestBest_UsesAllDisksOfAHostIfTheDiskIsTheFailureDomain(t *testing.T) {
	shape := ShapeOf(model.SchemeOf(8, 2), 0).By(Disk)
	assert.Equal(t, Survival{2, 0, 0, 0}, topologyOf(1, 10).Best(shape).Survives)
}

func TestOwed_IsLimitedOnlyByAShapeThatARuleHasAskedFor(t *testing.T) {
	now := Survival{3, 3, 0, 0}
	for name, c := range map[string]struct {
		hosts int
		shape Shape
		want  Survival
	}{
		"the scheme survives less":       {6, Shape{6, 4, 1}, Survival{2, 2, 0, 0}},
		"the scheme does not fit":        {5, Shape{6, 4, 1}, now},
		"only two of three replicas fit": {2, Shape{3, 1, 1}, Survival{1, 1, 0, 0}},
	} {
		assert.Equal(t, c.want, topologyOf(c.hosts, 1).Owed(now, c.shape), name)
	}
}

func TestSameGoals_NoticesAHostThatLetsAShapeSurviveMore(t *testing.T) {
	two := topologyOf(2, 1)
	two.Best(Shape{3, 1, 1})
	assert.True(t, two.SameGoals(topologyOf(2, 2)))
	assert.False(t, two.SameGoals(topologyOf(3, 1)))
}

func TestGoals_HaveAlternativesOnlyWhereTheyCanSurviveMore(t *testing.T) {
	for name, c := range map[string]struct {
		secondDC     bool
		shape        Shape
		alternatives bool
	}{
		"replicas in two datacenters":  {true, Shape{3, 1, 1}, false},
		"replicas that share hosts":    {false, Shape{3, 1, 1}.By(Disk), false},
		"fragments in one datacenter":  {false, Shape{6, 4, 1}, false},
		"fragments in two datacenters": {true, Shape{6, 4, 1}, true},
		"fragments that share hosts":   {false, Shape{6, 4, 2}, true},
	} {
		disks := topologyOf(6, 2)
		if c.secondDC {
			disks.Add(Location{DC: "second", Host: "x", Disk: "x"})
		}
		assert.Equal(t, c.alternatives, len(disks.goalsOf(c.shape)) > 1, name)
	}
}

func TestGain_RejectsAMoveThatIsForbiddenMoreCrowdedOrAStepDown(t *testing.T) {
	// A name has one letter each for the datacenter, the rack, the host and the disk.
	at := func(name string) Location { return Location{name[:1], name[:2], name[:3], name} }
	others := []Location{at("a111"), at("a211"), at("b111")}
	for name, c := range map[string]struct {
		need     int
		from, to string
		allowed  bool
	}{
		"to an unused rack":                         {2, "b121", "b211", true},
		"to a host that has a member":               {1, "a112", "a113", false},
		"to the fuller datacenter":                  {3, "c111", "a311", false},
		"to an unused rack, at a datacenter's cost": {2, "b121", "a311", false},
	} {
		gain := Goal{Shape: Shape{4, c.need, 1}}.Gain(at(c.from), at(c.to), others)
		if c.allowed {
			assert.Positive(t, gain, name)
		} else {
			assert.Equal(t, -1, gain, name)
		}
	}
}

func TestExceeds_NeedsAGainAtOneLevelAndNoLossAtAny(t *testing.T) {
	old := Survival{2, 1, 0, 0}
	assert.True(t, Survival{2, 2, 0, 0}.Exceeds(old))
	assert.False(t, old.Exceeds(old))
	assert.False(t, Survival{1, 1, 1, 0}.Exceeds(old))
}
