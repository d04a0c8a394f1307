package startup

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestBehind_WaitsOnlyForWhatCanCatchUp(t *testing.T) {
	var in Input
	var own, other *messages.WorkerRow
	var volume *messages.VolumeRow
	var replica *messages.VolumeMember
	const away, none = messages.WorkerState_UNREACHABLE, "^$"
	for name, c := range map[string]struct {
		change func()
		want   string
	}{
		"caught up":              {func() {}, none},
		"the start is unlogged":  {func() { in.Incarnation++ }, "healthy"},
		"counted as away":        {func() { own.State = away }, "healthy"},
		"a voter lacks entries":  {func() { in.LogBehind = 7 }, "7 entries"},
		"a node without a log":   {func() { in.LogBehind, own.RaftId = 7, 9 }, none},
		"a learner":              {func() { own.RaftId, in.Learners = 9, []uint64{9} }, "becoming a voter"},
		"half a voter":           {func() { in.Joint = true }, "becoming a voter"},
		"a standby":              {func() { in.Voters, in.Learners = []uint64{2}, []uint64{1} }, none},
		"in a lost voter's pod":  {func() { own.RaftId, own.Address = 9, other.Address }, "workers rm b"},
		"a short copy":           {func() { replica.FencedEnd-- }, "1 copies"},
		"away at the seal":       {func() { replica.Fenced = false }, "1 copies"},
		"its source is offline":  {func() { replica.Fenced, other.State = false, away }, none},
		"its source is damaged":  {func() { replica.Fenced, volume.Members[1].Damaged = false, true }, none},
		"a job brings it":        {func() { replica.Fenced, replica.Job = false, 1 }, none},
		"its content is deleted": {func() { replica.Fenced, volume.LiveBytes = false, 0 }, none},
	} {
		own = &messages.WorkerRow{Address: "a:1", RaftId: 1, Incarnation: 2, State: messages.WorkerState_HEALTHY}
		other = &messages.WorkerRow{Address: "b:1", RaftId: 2, State: messages.WorkerState_HEALTHY}
		replica = &messages.VolumeMember{Disk: "a", Fenced: true, FencedEnd: 100}
		volume = &messages.VolumeRow{
			State: messages.VolumeState_SEALED, SealedEnd: 100, LiveBytes: 1,
			Members: []*messages.VolumeMember{replica, {Disk: "b", Verified: true}},
		}
		in = Input{Node: "a", Incarnation: 2, Voters: []uint64{1, 2, 3}, Status: &messages.ClusterStatusReply{
			WorkerNodes: []string{"a", "b"}, Workers: []*messages.WorkerRow{own, other},
			Volumes: []*messages.VolumeRow{volume},
		}}
		c.change()
		assert.Regexp(t, c.want, Behind(in).Reason, name)
	}
}

func TestProgress_WaitsAsLongAsTheLagFalls(t *testing.T) {
	var p Progress
	now := time.Unix(1, 0)
	for left := uint64(5); left > 1; left-- {
		now = now.Add(StallTimeout)
		assert.False(t, p.Stalled(Lag{Left: left}, now))
	}
	assert.False(t, p.Stalled(Lag{Reason: "no answer"}, now.Add(StallTimeout/2)))
	assert.True(t, p.Stalled(Lag{Left: 2}, now.Add(StallTimeout)))
}
