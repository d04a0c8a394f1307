package raftlog

import (
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
)

func TestDirect_TheIndexIsTheCommitUntilTheLogEnds(t *testing.T) {
	var offered []uint64
	withBareLog(t, func(ctx *runtime.Context, l *Log) {
		var index uint64
		l.cfg.ReadIndex = func(i uint64) { index = i }
		l.conf.Voters, l.ownTermApplied, l.applied, l.committed = []uint64{1}, true, 7, 9
		receive := func(msg any) {
			l.leading = true
			l.Receive(ctx, msg)
			offered = append(offered, index)
		}
		receive(nil)
		receive(&actor.Restarting{})
		receive(&actor.Stopping{})
		l.givingUp = true
		receive(nil)
	})
	require.Equal(t, []uint64{9, 0, 0, 0}, offered, "leading, restarting, stopping, giving up")
}
