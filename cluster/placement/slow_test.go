package placement_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/placement"
)

func TestPick_ASlowDiskIsUsedOnlyWhereACopyWouldBeMissing(t *testing.T) {
	slow := func(free uint64) func(*placement.Disk) {
		return func(w *placement.Disk) { w.Slow, w.Free = "it takes 100ms", free }
	}
	for _, c := range []struct {
		what    string
		workers []placement.Disk
		want    []string // of three copies
	}{
		{"three others", []placement.Disk{worker("b"), worker("c"), worker("d")}, []string{"b", "c", "d"}},
		{"two others", []placement.Disk{worker("b"), worker("c")}, []string{"a", "b", "c"}},
		{"two others, and another slow one: each of the others has a copy",
			[]placement.Disk{worker("b"), worker("c"), worker("d", slow(99))}, []string{"a", "b", "c"}},
		{"three others on two hosts", []placement.Disk{
			worker("b"), worker("c"), worker("d", func(w *placement.Disk) { w.Host = "host of c" }),
		}, []string{"a", "b", "c"}},
		{"one of three others is full", []placement.Disk{
			worker("b"), worker("c"), worker("d", func(w *placement.Disk) { w.Writable = 0 }),
		}, []string{"a", "b", "c"}},
	} {
		workers := append(c.workers, worker("a", slow(100)))
		members, judged := pick(placement.Request{Tier: 1, Copies: 3}, workers)
		assert.ElementsMatch(t, c.want, members, c.what)
		assert.NotEqual(t, "a", members[0], "%s: the primary has another", c.what)
		for _, j := range judged {
			if j.ID == "a" && j.Chosen == 0 {
				assert.Equal(t, placement.SlowDisk, j.Refusal, c.what)
				assert.Equal(t, "it takes 100ms", j.Detail, c.what)
			}
		}
	}
}

func TestPick_ASlowDiskThatIsFullGetsNoCopy(t *testing.T) {
	full := worker("a", func(w *placement.Disk) { w.Slow, w.Writable = "it takes 100ms", 0 })
	workers := []placement.Disk{full, worker("b"), worker("c")}
	members, _ := pick(placement.Request{Tier: 1, Copies: 3}, workers)
	assert.ElementsMatch(t, []string{"b", "c"}, members)
}
