package coordinator

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

func TestExpiry_ANewMasterContinuesTheClockAndDoesNotFloodASlowLog(t *testing.T) {
	const loggedMs = 3_600_000
	r := newRig(t, 1)
	r.Status.Cluster.Term = r.cfg.Term
	r.Status.Expiry, r.Status.ExpireAfterMs = &messages.ExpiryRow{RunningMs: loggedMs}, 2000
	r.cfg.ReconcileTick = expiryTimeout.Default / 10
	r.Start("m", messages.CoordinatorPath, func() runtime.Actor { return New(r.cfg) })
	r.World.Run(5 * time.Second)
	var times []uint64
	for _, cmd := range r.Logged {
		if cmd.GetExpire() != nil {
			times = append(times, cmd.RunningMs)
		}
	}
	require.NotEmpty(t, times, "the expiry clock has started again from 0")
	assert.InDelta(t, loggedMs+2000, times[0], 200)
	assert.LessOrEqual(t, len(times), 4, "one Expire a second while the log gives no outcome")
}

func TestExpiry_IsNotPostponedByOtherCommands(t *testing.T) {
	r := newRig(t, 1)
	r.Status.Cluster.Term = r.cfg.Term
	r.Status.ExpireAfterMs = 3000
	r.Start("m", messages.CoordinatorPath, func() runtime.Actor { return New(r.cfg) })
	for ms := uint64(0); ms < 5000; ms += 100 {
		r.Status.Expiry = &messages.ExpiryRow{RunningMs: ms}
		r.World.Run(100 * time.Millisecond)
	}
	assert.True(t, slices.ContainsFunc(r.Logged, func(cmd *messages.Command) bool { return cmd.GetExpire() != nil }),
		"a busy cluster logs no Expire")
}
