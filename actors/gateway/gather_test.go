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
	r, gap := newWriteRig(t), 100*time.Microsecond
	// round lets writers come one after the other, and returns the sizes of their groups.
	round := func(writers, bytes int) (groups []int) {
		r.grants, r.commits = nil, nil
		for i := range writers {
			f := file(fmt.Sprint("/", i), 0)
			f.SizeBytes = uint64(bytes)
			r.send(&messages.Put{Header: &messages.Header{}, File: f, Body: make([]byte, bytes)})
			r.world.Run(gap)
		}
		r.world.Run(2 * pace.MaxGroupDelay)
		require.Len(t, r.commits, writers, "no write waits for longer than its delay")
		done := &messages.CommitReply{}
		for _, c := range r.commits {
			done.Outcomes = append(done.Outcomes, &messages.CommitOutcome{
				Proposal: c.Proposal, Result: &messages.CommandResult{},
			})
		}
		r.inject(done)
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
	require.Equal(t, []int{8, 2}, round(10, smallWriteBytes), "full by bytes")
	require.Equal(t, []int{1, 1}, round(2, smallWriteBytes+1), "large bodies gain nothing")
	gap = pace.MaxGroupDelay / 4
	require.Less(t, round(10, 10)[0], 7, "later writers do not prolong the wait")
	r.world.Run(3 * sweepEvery)
	require.Equal(t, []int{1, 1}, round(2, 10), "the others have gone")
}

func durableWrite(on ...string) *op {
	return &op{file: file("/a", 0), volume: 1, extent: &messages.Extent{}, replicas: []string{"a", "b"}, durableOn: on}
}

func TestVolumeOf_OnlyEqualWritesShareARow(t *testing.T) {
	for name, change := range map[string]func(*Gateway, *op){
		"volume":     func(_ *Gateway, o *op) { o.volume++ },
		"generation": func(_ *Gateway, o *op) { o.extent.Generation++ },
		"members":    func(_ *Gateway, o *op) { o.replicas[1] = "c" },
		"copies":     func(_ *Gateway, o *op) { o.durableOn[0] = "b" },
		"master":     func(g *Gateway, _ *op) { g.master = &messages.MasterReady{} },
	} {
		g, next := &Gateway{}, durableWrite("a")
		first := g.volumeOf(durableWrite("a"))
		require.Same(t, first, g.volumeOf(next))
		change(g, next)
		require.NotSame(t, first, g.volumeOf(next), "shared despite other %s", name)
	}
}

func TestVolumeOf_AnUploadLeavesTheRowOfOtherWritesAlone(t *testing.T) {
	g, u := &Gateway{}, &upload{}
	answered := g.volumeOf(durableWrite("a", "b"))
	u.addVolume(g.volumeOf(durableWrite("a", "b")))
	u.addVolume(g.volumeOf(durableWrite("a")))
	require.False(t, u.volumes[0].Members[1].Verified)
	require.True(t, answered.Members[1].Verified, "the answer to another write was changed")
}
