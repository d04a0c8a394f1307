package monitor

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/httpapi/api"
)

func TestStatus_DoesNotCallAllWorkersHealthyWhileOneIsSilent(t *testing.T) {
	var s clusterStatus
	s.Workers = &api.StatusWorkers{Total: 3, Healthy: new(3)}
	assert.Equal(t, "3: 3 healthy", s.workers())
	s.Warnings = []api.Warning{{Code: "workers_silent"}}
	assert.Equal(t, "3: not all are responding", s.workers())
	s.Workers.Healthy, s.Workers.Degraded = new(2), new(1)
	assert.Equal(t, "3: 2 healthy, 1 degraded", s.workers())
}

func TestStatus_MarksMissingPartsAsUnknown(t *testing.T) {
	table := clusterStatus{}.table(nil)
	for _, want := range []string{"state      unknown", "capacity   unknown", "master     none", "debt       unknown"} {
		assert.Contains(t, table, want)
	}
}

func TestStatus_ShowsTheLastBackupOrThatThereIsNone(t *testing.T) {
	s := clusterStatus{Archive: &api.StatusArchive{}}
	assert.Contains(t, s.table(nil), "backup     none")
	s.LastBackup = &api.LastBackup{ID: "b1", Target: "/mnt"}
	assert.Contains(t, s.table(nil), " ago: b1 in /mnt, of a part of the cluster\n")
	s.LastBackup.Whole = true
	assert.Contains(t, s.table(nil), " ago: b1 in /mnt\n")
}

func TestStatus_SaysThatANewMasterHasNotHeardFromAllWorkers(t *testing.T) {
	s := clusterStatus{State: "healthy", Workers: &api.StatusWorkers{Total: 3, Healthy: new(3)}}
	assert.Contains(t, s.table(nil), "state      healthy\n")
	s.Warnings = []api.Warning{{Code: "workers_unreported"}}
	assert.Contains(t, s.table(nil), "state      healthy, not confirmed yet\n")
	assert.Equal(t, "3: not all have reported to the new master", s.workers())
}
