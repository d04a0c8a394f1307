package replication_test

import (
	"testing"

	"tiercel/messages"
)

func TestPlan_TheDrainOfADeadWorkerWaitsWhileItHasTheOnlyCopy(t *testing.T) {
	dead, job := abcd(drained, in(messages.WorkerState_DECOMMISSIONED)), jobsOf(running(90, drain, "a"))
	open := func(r *messages.VolumeRow) { r.State = messages.VolumeState_OPEN }
	dropped := func(r *messages.VolumeRow) { r.LiveBytes = 0 }
	runStories(t, []story{
		{name: "sealed", workers: dead, rows: rows(volume(1, "a", tierOf(3))), jobs: job, views: []string{"DRAIN a"},
			blocked: "has the only copy of some files"},
		{name: "open", workers: dead, rows: rows(volume(1, "a", tierOf(3), open)), jobs: job,
			views: []string{"DRAIN a"}, blocked: "has the only copy of some files"},
		{name: "its files were dropped", workers: dead, rows: rows(volume(1, "a", tierOf(3), dropped)), jobs: job,
			done: []uint64{90}},
	})
}
