package volumes_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/cluster/volumes"
	"tiercel/messages"
)

var twoPlusTwo = volumes.Class{Tier: model.TierCritical, Scheme: model.SchemeOf(2, 2)}

func newCodedCluster(t *testing.T, entries ...string) *cluster {
	c := newCluster("a ssd", "b ssd", "c ssd 60%", "d hdd")
	c.converge(t)
	c.entries[twoPlusTwo] = entries
	c.converge(t)
	return c
}

func (c *cluster) coded() []*messages.VolumeRow {
	return slices.DeleteFunc(slices.Clone(c.rows), func(row *messages.VolumeRow) bool { return row.Erasure == 0 })
}

func TestPlan_EachEntryNodeIsThePrimaryOfACodedVolume(t *testing.T) {
	c := newCodedCluster(t, "a", "c", "d")
	for _, entry := range c.entries[twoPlusTwo] {
		assert.Regexp(t, `^\[`+entry+` . . .\]$`, fmt.Sprint(c.routed(entry)))
	}
}

func TestPlan_CompactionSharesCodedVolumesOrGetsOne(t *testing.T) {
	for _, entries := range [][]string{nil, {"d"}} {
		c := newCodedCluster(t, entries...)
		c.entries[twoPlusTwo] = []string{""}
		c.converge(t)
		assert.Len(t, c.coded(), 1)
		assert.Regexp(t, `^\[. . . .\]$`, fmt.Sprint(c.routed("")))
	}
}

func TestPlan_AFullCodedVolumeServesUntilASuccessorWithAnotherOrderDoes(t *testing.T) {
	for _, entry := range []string{"a", ""} {
		c := newCodedCluster(t, entry)
		before := c.routed(entry)
		c.full, c.opening = c.coded()[0].Id, map[uint64]bool{c.next: true}
		c.converge(t)
		assert.Equal(t, before, c.routed(entry))
		c.opening = nil
		c.converge(t)
		assert.Len(t, c.coded(), 1)
		assert.NotEqual(t, before, c.routed(entry))
	}
}

func TestPlan_CodedWritesFallBackToReplicas(t *testing.T) {
	for name, change := range map[string]func(*cluster){
		"a lost host":  func(c *cluster) { c.workers[3].State = messages.WorkerState_UNREACHABLE },
		"a drain":      func(c *cluster) { c.workers[3].Draining = true },
		"maintenance":  func(c *cluster) { c.workers[3].Maintenance = true },
		"a slow disk":  func(c *cluster) { c.workers[3].Slow = "slow" },
		"a cut":        func(c *cluster) { c.workers[3].CutFrom = []string{"a", "b", "c"} },
		"more copies":  func(c *cluster) { c.tiers = []*messages.TierRow{{Tier: 1, Copies: 4}} },
		"the licence":  func(c *cluster) { c.single = map[model.Tier]bool{model.TierCritical: true} },
		"shared hosts": func(c *cluster) { c.workers[2].Host, c.workers[3].Host = "x", "x" },
	} {
		c := newCodedCluster(t, "a")
		change(c)
		c.converge(t)
		assert.Empty(t, c.coded(), name)
		assert.NotEmpty(t, c.routed("a"), "%s: writes must not wait", name)
	}
}

func TestPlan_ALateReportKeepsACodedVolume(t *testing.T) {
	c := newCodedCluster(t, "a")
	before := c.routed("a")
	c.workers[3].Reached = false
	c.converge(t)
	assert.Equal(t, before, c.routed("a"))
}

func TestPlan_TheSealOfACodedVolumeWaitsForEnoughMembersUntilTheyAreUnreachable(t *testing.T) {
	c := newCodedCluster(t, "a")
	for i := range 3 {
		c.workers[i].Reached = false
	}
	c.converge(t)
	require.Len(t, c.coded(), 1)
	for i := range 3 {
		c.workers[i].State = messages.WorkerState_UNREACHABLE
	}
	c.converge(t)
	assert.Empty(t, c.coded())
}

func TestSealCommand_EndsWhereEnoughMembersReach(t *testing.T) {
	for _, tc := range []struct {
		scheme model.Scheme
		fenced []uint64
		end    uint64
		intact []string
	}{
		{model.Replicated, []uint64{5, 9, 7}, 9, []string{"1"}},
		{model.Replicated, nil, 0, nil},
		{model.SchemeOf(2, 2), []uint64{7, 9, 5, 7}, 7, []string{"0", "3"}},
		{model.SchemeOf(3, 1), []uint64{5, 9, 9}, 5, []string{"0"}},
		{model.SchemeOf(3, 1), []uint64{9, 9}, 0, nil},
	} {
		var fenced []*messages.FenceVolumeReply
		for i, end := range tc.fenced {
			fenced = append(fenced, &messages.FenceVolumeReply{Disk: fmt.Sprint(i), Watermark: end, Digest: []byte{1}})
		}
		seal := volumes.SealCommand(&volumes.Action{Scheme: tc.scheme}, fenced)
		assert.Equal(t, tc.end, seal.SurvivorEnd, "%+v", tc)
		assert.Equal(t, tc.intact, seal.Intact, "%+v", tc)
		assert.Len(t, seal.Fenced, len(fenced))
	}
}

func TestPlan_EachSchemeGetsOneVolumeWhenOthersHaveReachedTheLimit(t *testing.T) {
	c := newCodedCluster(t)
	other := volumes.Action{
		Kind: volumes.Create, Tier: model.TierCritical, Scheme: model.SchemeOf(3, 1), Large: true,
		Replicas: []string{"a", "b", "c", "d"},
	}
	c.apply(slices.Repeat([]volumes.Action{other}, 256))
	c.entries[twoPlusTwo] = []string{"a", "c"}
	_, actions := c.plan()
	assert.Len(t, slices.DeleteFunc(actions, func(a volumes.Action) bool { return a.Scheme != twoPlusTwo.Scheme }), 1)
}
