package coordinator

import (
	"testing"
	"time"

	"tiercel/actors/master/mastertest"
	"tiercel/actors/master/placement"
	"tiercel/actors/runtime"
)

// rig is a coordinator in a simulated world.
type rig struct {
	*mastertest.Rig
	cfg Config
}

func newRig(t *testing.T, workers int) *rig {
	r := &rig{Rig: mastertest.New(t, workers), cfg: Config{
		Term: mastertest.Term, Generation: mastertest.Generation, LogPath: "log", CatalogPath: "catalog",
		WorkerPath: "worker", MemberPath: "member", PlacementPath: "placement",
		VolumesOpen: 1, HashEvery: 1 << 40, ReconcileTick: time.Second, MasterInterval: 100 * time.Millisecond,
	}}
	r.Start("m", "placement", func() runtime.Actor {
		return placement.New(placement.Config{MembershipPath: "membership", CompareEvery: time.Second})
	})
	return r
}
