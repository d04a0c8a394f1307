package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/actors/runtime"
)

func TestExpiry_LogsTimeOnceAndOnlyWhileTheCatalogWantsIt(t *testing.T) {
	r := newRig(t, 1)
	r.Status.Cluster.Term, r.Status.Cluster.ClusterVersion = r.cfg.Term, 3
	r.Start("m", "coordinator", func() runtime.Actor { return New(r.cfg) })
	loggedMs := func(d time.Duration) (sum uint64) {
		r.Logged = nil
		r.World.Run(d)
		for _, cmd := range r.Logged {
			sum += cmd.GetExpire().GetElapsedMs()
		}
		return sum
	}
	for round := range 2 {
		r.Status.ExpireAfterMs = 1000
		assert.InDelta(t, 8500, loggedMs(10*time.Second), 1500, "round %d: the expiry clock is wrong", round)
		r.Status.ExpireAfterMs = 0
		r.World.Run(2 * r.cfg.ReconcileTick)
		assert.Zero(t, loggedMs(5*time.Second))
	}
}
