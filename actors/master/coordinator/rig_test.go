package coordinator

import (
	"testing"
	"time"

	"tiercel/actors/master/mastertest"
)

// rig is a coordinator in a simulated world.
type rig struct {
	*mastertest.Rig
	cfg Config
}

func newRig(t *testing.T, workers int) *rig {
	return &rig{Rig: mastertest.New(t, workers), cfg: Config{
		Term: mastertest.Term, Generation: mastertest.Generation, LogPath: "log", CatalogPath: "catalog",
		WorkerPath: "worker", MemberPath: "member",
		VolumesOpen: 1, HashEvery: 1 << 40, ReconcileTick: time.Second, MasterInterval: 100 * time.Millisecond,
	}}
}
