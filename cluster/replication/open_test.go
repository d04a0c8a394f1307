package replication_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/replication"
	"tiercel/messages"
)

func TestPlan_TheDrainOfADeadWorkerWaitsWhileItHasTheOnlyCopy(t *testing.T) {
	dead, job := abcd(drained, in(messages.WorkerState_DECOMMISSIONED)), jobsOf(running(90, drain, "a"))
	open := func(r *messages.VolumeRow) { r.State = messages.VolumeState_OPEN }
	dropped := func(r *messages.VolumeRow) { r.LiveBytes = 0 }
	runStories(t, []story{
		{name: "it waits for the evacuation", workers: dead, jobs: job, rows: rows(volume(1, "a b")),
			views: []string{"EVACUATION a", "DRAIN a"}, blocked: "ends with the evacuation"},
		{name: "it says that it waits for the decommissioning", workers: abcd(drained, in(unreachable)), jobs: job,
			rows: rows(volume(1, "a b c")), views: []string{"DRAIN a"}, blocked: "or is decommissioned"},
		{name: "sealed", workers: dead, rows: rows(volume(1, "a", tierOf(3))), jobs: job, views: []string{"DRAIN a"},
			blocked: "no running worker has"},
		{name: "open", workers: dead, rows: rows(volume(1, "a", tierOf(3), open)), jobs: job,
			views: []string{"DRAIN a"}, blocked: "no running worker has"},
		{name: "the other copy is on a dead worker", rows: rows(volume(1, "a b")), jobs: job,
			workers: workers(dead[0], worker("b", in(messages.WorkerState_DECOMMISSIONED)), dead[2]),
			views:   []string{"DRAIN a"}, blocked: "no running worker has"},
		{name: "its files were dropped", workers: dead, rows: rows(volume(1, "a", tierOf(3), dropped)), jobs: job,
			done: []uint64{90}},
	})
}

func TestPlan_WarnsOfOpenVolumesThatAvoidAFullOrSlowRack(t *testing.T) {
	reason := func(members string, change func(*replication.Disk)) string {
		row := volume(1, members, func(r *messages.VolumeRow) { r.State = messages.VolumeState_OPEN })
		disks := workers(worker("a", at("x")), worker("b", at("x")), worker("c", at("y"), change))
		return replication.Plan(ranked(input(disks, row))).Tiers[1].NarrowReason
	}
	const want = "0 instead of 1 racks: new files avoid full or slow disks, such as c"
	assert.Contains(t, reason("a b", func(d *replication.Disk) { d.Watermark = "91 %" }), want)
	assert.Contains(t, reason("a b", slow), want)
	assert.Empty(t, reason("a c", slow))
	assert.Empty(t, reason("a b", free(500*gib)), "it is about to be replaced")
}
