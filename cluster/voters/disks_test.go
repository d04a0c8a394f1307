package voters

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// onHardDisks has three voters on hard disks in three racks, and an SSD in the host of the third.
func onHardDisks() Input {
	in := Input{Failover: true, Workers: workers(4), Voters: []uint64{1, 2, 3}, Self: 1, Progress: caughtUp(2, 3)}
	for i, place := range []string{"a", "b", "c", "c"} {
		w := &in.Workers[i]
		w.Host, w.Rack = place, place
		if i < 3 {
			w.DiskType = "hdd"
		}
	}
	return in
}

func TestPlan_AVoteMovesToAnSSDThatHasCaughtUp(t *testing.T) {
	in := onHardDisks()
	learn := Plan(in)
	require.NotNil(t, learn)
	assert.Equal(t, in.Voters, learn.Voters)
	assert.Equal(t, []uint64{4}, learn.Learners)
	in.Learners = learn.Learners
	assert.Nil(t, Plan(in), "it is catching up")
	in.Workers[3].SlowDisk, in.Workers[3].Total = true, 0
	assert.Nil(t, Plan(in), "the snapshot slows it down, and a new master has no report of it")

	in.Progress = caughtUp(2, 3, 4)
	moved := Plan(in)
	require.NotNil(t, moved)
	assert.Equal(t, []uint64{1, 2, 4}, moved.Voters)
	in.Voters, in.Learners = moved.Voters, moved.Learners
	assert.Nil(t, Plan(in))
}

func TestPlan_AVoteStaysOnItsHardDisk(t *testing.T) {
	for name, change := range map[string]func(*Input){
		"the SSD is slow":                 func(in *Input) { in.Workers[3].SlowDisk = true },
		"the SSD is full":                 func(in *Input) { in.Workers[3].Free, in.Workers[3].Total = 1, 100 },
		"the SSD is drained or failing":   func(in *Input) { in.Workers[3].Leaving = true },
		"the SSD is in another DC":        func(in *Input) { in.Workers[3].DC = "far" },
		"the SSD is in the master's rack": func(in *Input) { in.Workers[3].Host, in.Workers[3].Rack = "d", "a" },
		"the SSD is in the master's host": func(in *Input) { in.Workers[3].Host = "a" },
		"the rack is unknown":             func(in *Input) { in.Workers[3].Host, in.Workers[3].Rack = "d", "" },
		"the type is unknown":             func(in *Input) { in.Workers[3].DiskType = "" },
		"a voter is degraded":             func(in *Input) { in.Workers[1].State = messages.WorkerState_DEGRADED },
		"a voter is in maintenance":       func(in *Input) { in.Workers[1].Maintenance = true },
		"a voter is silent":               func(in *Input) { in.Progress = caughtUp(3) },
	} {
		in := onHardDisks()
		change(&in)
		assert.Nil(t, Plan(in), name)
	}
}
