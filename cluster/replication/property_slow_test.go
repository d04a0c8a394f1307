package replication_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/replication"
	"tiercel/messages"
)

// Copies take space while they are written, and removals wait for a check. The disks begin almost even, so that an
// error of one volume matters.
func TestPlan_ASlowRebalanceDoesNotMoveVolumesBackAndForth(t *testing.T) {
	moved := 0
	for seed := range uint64(300) {
		w := newWorld(t, seed)
		w.calm()
		w.settles(t)
		for i := range w.workers {
			free(uint64(700+w.r.IntN(60)) * gib)(&w.workers[i])
		}
		w.written = make(map[replication.Copy]uint64)
		w.jobs = append(w.jobs, running(w.next(), rebalance, ""))
		job, before, moves := w.job(w.index), w.spread(), 0
		for round := 0; job.State == messages.JobState_RUNNING && round < 2000; round++ {
			if w.r.IntN(2) == 0 {
				clear(w.sound)
			}
			w.round(true)
			moves += len(slices.DeleteFunc(w.planned.Steps,
				func(s replication.Step) bool { return s.Kind != replication.AddReplica }))
		}
		require.LessOrEqual(t, moves, 2*len(w.rows), "seed %d: volumes move back and forth", seed)
		require.Equal(t, messages.JobState_DONE, job.State, "seed %d", seed)
		require.LessOrEqual(t, w.spread(), before+1e-9, "seed %d: the spread has grown", seed)
		moved += moves
	}
	require.Greater(t, moved, 100, "some of them must have something to move")
}
