package volumes_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/cluster/volumes"
	"tiercel/messages"
)

func TestPlan_ReadmitsAReturnedWorkerOnlyIfThatLetsWritesResume(t *testing.T) {
	same := func(*volumes.Disk) {}
	silent := func(w *volumes.Disk) { w.Reached = false }
	in := func(s messages.WorkerState) func(*volumes.Disk) { return func(w *volumes.Disk) { w.State = s } }
	for _, tc := range []struct {
		name            string
		returned, third func(*volumes.Disk) // the returned worker is degraded, the third one healthy
		want            []string
	}{
		{"two others take the writes", same, same, nil},
		{"the third is silent", same, silent, []string{"b"}},
		{"the disk of the third fails", same, func(w *volumes.Disk) { w.Failing = "EIO" }, []string{"b"}},
		{"the third has just returned, too", same, in(messages.WorkerState_DEGRADED), []string{"b", "c"}},
		{"it was unreachable", in(messages.WorkerState_UNREACHABLE), silent, []string{"b"}},
		{"it was decommissioned", in(messages.WorkerState_DECOMMISSIONED), silent, []string{"b"}},
		{"it has left", in(messages.WorkerState_LEFT), silent, nil},
		{"it has not reported", silent, silent, nil},
		{"a write to it has failed", func(w *volumes.Disk) { w.Suspect = "timeout" }, silent, nil},
		{"its disk is full", func(w *volumes.Disk) { w.Writable = 0 }, silent, nil},
		{"it shares the host of the healthy one", func(w *volumes.Disk) { w.Host = "a" }, silent, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			a, b, c := worker("a"), worker("b"), worker("c")
			b.State = messages.WorkerState_DEGRADED
			tc.returned(&b)
			tc.third(&c)
			_, actions, _ := volumes.Plan(ranked(volumes.Input{
				Disks: []volumes.Disk{a, b, c}, PerTier: 1, ReplicationFactor: 2,
			}))
			var readmitted []string
			for _, action := range actions {
				if action.Kind == volumes.Readmit {
					assert.Equal(t, model.TierCritical, action.Tier)
					readmitted = append(readmitted, action.Replicas...)
				}
			}
			assert.Equal(t, tc.want, readmitted)
		})
	}
}
