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

// A status that arrives while an Expire is in flight sets a timer for its timeout. The next Expire is due much earlier.
func TestExpiry_ALongRunKeepsItsPaceAcrossRounds(t *testing.T) {
	const commitTime, duration = 40 * time.Millisecond, 10 * time.Second
	r := newRig(t, 1)
	r.Status.ExpireAfterMs = 1
	r.Start("m", messages.CoordinatorPath, func() runtime.Actor { return New(r.cfg) })
	host, expires := r.World.Node("m").Runtime().(runtime.Host), 0
	for r.World.Elapsed() < duration {
		r.World.Run(time.Millisecond)
		for _, cmd := range r.Logged {
			if cmd.GetExpire() == nil {
				continue
			}
			expires++
			moreWork := &messages.CommandsApplied{Outcomes: []*messages.CommitOutcome{
				{Proposal: cmd.Proposal, Result: &messages.CommandResult{Id: 1}},
			}}
			r.World.At(commitTime, func() { host.System().Root.Send(host.Local(messages.CoordinatorPath), moreWork) })
		}
		r.Logged = nil
	}
	assert.InEpsilon(t, int(duration/(commitTime+expiryPause)), expires, 0.05)
}
