package coordinator

import (
	"testing"
	"time"

	"tiercel/actors/master/mastertest"
	"tiercel/actors/master/placement"
	"tiercel/actors/runtime"
	"tiercel/messages"
)

// rig is a coordinator in a simulated world.
type rig struct {
	*mastertest.Rig
	cfg Config
}

func newRig(t *testing.T, workers int) *rig {
	r := newRigWithoutPlacement(t, workers)
	r.Start("m", messages.PlacementPath, func() runtime.Actor {
		return placement.New(placement.Config{CompareEvery: time.Second})
	})
	return r
}

func newRigWithoutPlacement(t *testing.T, workers int) *rig {
	r := &rig{Rig: mastertest.New(t, workers), cfg: Config{
		Term: mastertest.Term, Generation: mastertest.Generation,
		VolumesOpen: 1, HashEvery: 1 << 40, ReconcileTick: time.Second, MasterInterval: 100 * time.Millisecond,
	}}
	return r
}
