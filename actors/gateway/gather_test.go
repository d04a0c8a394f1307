package gateway

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/pace"
	"tiercel/messages"
)

func TestPut_ManySmallWritersShareOneGroupAndDoNotWaitLongForOneThatHasGone(t *testing.T) {
	r := newWriteRig(t)
	// round lets writers come one after the other, and returns the sizes of their groups.
	round := func(writers, bytes int) (groups []int) {
		r.grants, r.commits = nil, nil
		for i := range writers {
			f := file(fmt.Sprint("/", i), 0)
			f.SizeBytes = uint64(bytes)
			r.send(&messages.Put{Header: &messages.Header{}, File: f, Body: make([]byte, bytes)})
			r.world.Run(100 * time.Microsecond)
		}
		r.world.Run(2 * pace.MaxGroupDelay)
		require.Len(t, r.commits, writers, "no write waits for longer than its delay")
		done := &messages.CommitReply{}
		for _, c := range r.commits {
			done.Outcomes = append(done.Outcomes, &messages.CommitOutcome{Proposal: c.Proposal, Result: &messages.CommandResult{}})
		}
		r.tell(done)
		r.world.Run(3 * time.Millisecond)
		for _, g := range r.grants {
			groups = append(groups, len(g.Grants))
		}
		return groups
	}
	require.Equal(t, 1, round(12, 10)[0], "the first writer expects no others")
	require.Equal(t, []int{12}, round(12, 10))
	require.Equal(t, []int{11}, round(11, 10))
	require.Equal(t, []int{10}, round(10, 10))
	require.Equal(t, []int{1, 1}, round(2, smallWriteBytes+1), "large bodies gain nothing")
	r.world.Run(3 * sweepEvery)
	require.Equal(t, []int{1, 1}, round(2, 10), "the others have gone")
}
