package replication_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/replication"
	"tiercel/messages"
)

func TestPlan_TheClosestToLossComeFirstAndThenTheMostValuable(t *testing.T) {
	given := input(workers(worker("a", in(unreachable)), worker("b"), worker("c"), worker("d"), worker("e")),
		volume(1, "a", tierOf(3)), volume(2, "a b"), volume(3, "a b c", tierOf(1)), volume(4, "a b", tierOf(1)))
	given.Jobs = jobsOf(running(90, repair, "a"))
	given.PerDisk, given.Total = 2, 2
	out := replication.Plan(ranked(given))
	require.Len(t, out.Steps, 2)
	assert.EqualValues(t, 4, out.Steps[0].Volume)
	assert.EqualValues(t, 2, out.Steps[1].Volume)
	given.Total = 0
	assert.Len(t, replication.Plan(ranked(given)).Steps, 3, "volume 1 has no source")
}

func TestPlan_RespectsHowManyCopiesMayBeUnderWay(t *testing.T) {
	given := input(abcd(in(unreachable)))
	for id := range uint64(20) {
		given.Rows = append(given.Rows, volume(id+1, "a b"))
	}
	given.Jobs = jobsOf(running(90, repair, "a"))
	given.PerDisk = 3
	steps := replication.Plan(ranked(given)).Steps
	require.Len(t, steps, 6)
	count := map[string]int{}
	for _, s := range steps {
		count[s.Disk]++
	}
	assert.Equal(t, map[string]int{"c": 3, "d": 3}, count, "those with room share the work")
	given.Settling = map[replication.Copy]bool{{Volume: 99, Disk: "c"}: true, {Volume: 98, Disk: "c"}: true}
	assert.Len(t, replication.Plan(ranked(given)).Steps, 4)
	given.Total = 3
	assert.Len(t, replication.Plan(ranked(given)).Steps, 1)
	given.Settling[replication.Copy{Volume: 97, Disk: "a"}] = true
	assert.Len(t, replication.Plan(ranked(given)).Steps, 1, "an offline worker receives no copies")
}

func TestPlan_TellsHowMuchIsLeftOfAJob(t *testing.T) {
	given := input(abcd(drained), volume(1, "a b"), volume(2, "a b c?", by("c", 90)), volume(3, "a b c"))
	given.Jobs = jobsOf(running(90, drain, "a"))
	given.Failed = map[replication.Copy]string{{Volume: 2, Disk: "c"}: "disk error"}
	given.JustVerified = map[replication.Copy]bool{{Volume: 3, Disk: "c"}: true}
	out := replication.Plan(ranked(given))
	require.Len(t, out.Jobs, 1)
	view := out.Jobs[0]
	assert.EqualValues(t, 90, view.ID)
	assert.EqualValues(t, 3, view.RemainingItems, "a volume counts once")
	assert.EqualValues(t, 2*gib, view.RemainingBytes, "nothing is copied of the third")
	assert.Equal(t, []*messages.JobQuarantine{{Volume: 2, Reason: "c: disk error"}}, view.Quarantined)
	assert.Equal(t, []string{"add 1 d for DRAIN a", "remove 3 a for DRAIN a"}, say(out.Steps),
		"the job continues without it")
	for _, s := range out.Steps {
		assert.EqualValues(t, 90, s.JobID)
	}
}

func TestPlan_CountsTheDebtByTier(t *testing.T) {
	open := volume(5, "a b?", tierOf(1), func(r *messages.VolumeRow) { r.State = messages.VolumeState_OPEN })
	lost := volume(7, "b", tierOf(3), func(r *messages.VolumeRow) { r.Lost = []*messages.LostRange{{From: 1, To: 2}} })
	out := replication.Plan(
		ranked(input(abcd(in(unreachable)), volume(1, "a b"), volume(2, "b c"), volume(3, "a", tierOf(3)),
			volume(4, "b!", tierOf(3)), open, lost)))
	assert.Equal(t, [3]replication.TierDebt{
		{Open: 1, Degraded: 1, DebtBytes: 2 * gib},
		{Sealed: 2, Degraded: 1, DebtBytes: gib},
		{Sealed: 3, Degraded: 2, DebtBytes: 2 * gib, Stranded: 1, Lost: 2},
	}, out.Tiers)
	only := replication.Plan(ranked(input(abcd()[:1], volume(1, "a", tierOf(1)))))
	assert.Equal(t, replication.TierDebt{Sealed: 1, Degraded: 1, DebtBytes: 2 * gib}, only.Tiers[0],
		"what nobody could hold is a debt all the same")
	assert.Empty(t, only.Jobs)
}
