package replication_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/replication"
)

func failing(w *replication.Disk) { w.Failing, w.Writable = "EIO", 0 }

func diskFailed(w *replication.Disk) { failing(w); w.DiskFailed = true }

func TestPlan_RepairsWhatAFailedDiskHeld(t *testing.T) {
	dead, job, view := abcd(diskFailed), jobsOf(running(90, repair, "a")), []string{"REPAIR a"}
	rescue, target := rows(volume(1, "a b?", tierOf(3), by("b", 90))), replication.Copy{Volume: 1, Disk: "b"}
	tried := func(i *replication.Input) { i.Tried = map[replication.Copy]bool{target: true} }
	runStories(t, []story{
		{name: "a short failure causes no repair", workers: abcd(failing), rows: rows(volume(1, "a b"))},
		{name: "nor does a full disk", workers: abcd(free(0)), rows: rows(volume(1, "a b"))},
		{name: "no removal relies on a failing disk",
			workers: workers(worker("a", failing), worker("b"), worker("c", drained)), rows: rows(volume(1, "a b c")),
			jobs: jobsOf(running(90, drain, "c")), change: sound("a", "b"), views: []string{"DRAIN c"}},
		{name: "a copy is replaced", workers: dead, rows: rows(volume(1, "a b")), jobs: job, views: view,
			steps: []string{"add 1 c for REPAIR a"}},
		{name: "but not during maintenance", rows: rows(volume(1, "a b c", tierOf(1))),
			workers: abcd(diskFailed, func(w *replication.Disk) { w.Maintenance = true })},
		{name: "also a damaged one", workers: dead, rows: rows(volume(1, "a! b")), jobs: job, views: view,
			steps: []string{"add 1 c for REPAIR a"}},
		{name: "and a fragment", workers: append(abcd(diskFailed), worker("e")), jobs: job, views: view,
			rows: rows(volume(1, "a b c d", coded)), steps: []string{"add 1 e for REPAIR a"}},
		{name: "then it is removed", workers: dead, rows: rows(volume(1, "a b c")), jobs: job, views: view,
			change: sound("c"), steps: []string{"remove 1 a for REPAIR a"}},
		{name: "without a spare host it stays", workers: dead[:2], rows: rows(volume(1, "a b")), change: sound("b")},
		{name: "unless it is drained", workers: abcd(diskFailed, drained)[:2], rows: rows(volume(1, "a b")),
			jobs: jobsOf(running(90, drain, "a")), change: sound("b"), views: []string{"DRAIN a"},
			steps: []string{"remove 1 a for DRAIN a"}},
		{name: "an only copy is rescued, even if unverified", workers: dead, rows: rows(volume(1, "a?", tierOf(3))),
			jobs: job, views: view, steps: []string{"add 1 b for REPAIR a"}},
		{name: "by the job", workers: dead, rows: rescue, jobs: job, views: view,
			steps: []string{"settle 1 b for REPAIR a"}},
		{name: "which ends if the disk is unreadable", workers: dead, rows: rescue, jobs: job, done: []uint64{90},
			change: func(i *replication.Input) { tried(i); i.Failed = map[replication.Copy]string{target: "EIO"} }},
		{name: "retries need no job", workers: dead, rows: rescue, jobs: job, change: tried, done: []uint64{90},
			steps: []string{"settle 1 b"}},
	})
	assert.EqualValues(t, gib, planWithoutStable(input(dead, volume(1, "a b"))).Tiers[1].DebtBytes)
}

func TestSoleHolder_IgnoresUnfinishedCopies(t *testing.T) {
	for members, want := range map[string]string{"a?": "a", "a? c?": "a", "a? b?": "", "a? c": ""} {
		assert.Equal(t, want, replication.SoleHolder(volume(1, members, by("c", 90))).GetDisk(), members)
	}
}
