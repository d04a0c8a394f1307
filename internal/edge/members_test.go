package edge

import (
	"context"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// slowMember is a worker that needs so long for every answer, and a gateway that does not
// know the volume.
type slowMember struct {
	takes     time.Duration
	unchecked bool // the gateway has no master to ask
}

func (s slowMember) Ask(ctx context.Context, _ *actor.PID, msg messages.Headed) (proto.Message, error) {
	if _, ok := msg.(*messages.ReadExtent); !ok {
		return &messages.DescribeVolumesReply{Unchecked: s.unchecked}, nil
	}
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < s.takes {
		return nil, model.Errorf(model.CodeDeadlineExceeded, "ask", "no answer")
	}
	return &messages.ReadExtentReply{Body: []byte("0123456789")}, nil
}

func (s slowMember) read(t *testing.T) ([]byte, error) {
	c := New(Config{Asker: s, Gateway: actor.NewPID("here", "gateway"), Node: "n-edge", StepTimeout: time.Minute,
		BodyCredit: 64 << 20,
		Worker:     func(node model.NodeID) *actor.PID { return actor.NewPID(string(node), "worker") }})
	c.holders.learn([]*messages.VolumeRow{{Id: 3, Members: []*messages.VolumeMember{{Node: "n-1"}, {Node: "n-2"}}}},
		nil)
	return c.ReadExtent(t.Context(), &messages.Extent{Volume: 3, BodyBytes: 10}, 0, 10, nil)
}

func TestReadExtent_AMemberThatIsSlowIsGivenMoreTimeWhenNobodyIsFaster(t *testing.T) {
	out, err := slowMember{takes: 2 * firstTimeout}.read(t)
	require.NoError(t, err)
	assert.Equal(t, "0123456789", string(out))
}

func TestReadExtent_AVolumeIsGivenUpOnlyByTheWordOfAMaster(t *testing.T) {
	_, err := slowMember{takes: time.Hour}.read(t)
	assert.Equal(t, model.CodeNotFound, model.CodeOf(err), "the version is resolved again: %v", err)
	_, err = slowMember{takes: time.Hour, unchecked: true}.read(t)
	assert.Equal(t, model.CodeUnavailable, model.CodeOf(err), "this node's catalog may be behind: %v", err)
}

func TestReadExtent_WhatTheLogCallsLostIsCorruptAndNobodyIsAsked(t *testing.T) {
	c := &Client{}
	e := &messages.Extent{Volume: 3, Offset: 100, RecordBytes: 50, BodyBytes: 10}
	for _, checkLost := range []*messages.LostRange{{From: 0, To: 101}, {From: 149, To: 900}} {
		c.holders.learn([]*messages.VolumeRow{{Id: 3, Lost: []*messages.LostRange{checkLost}}}, nil)
		_, err := c.ReadExtent(t.Context(), e, 0, 10, nil)
		assert.Equal(t, model.CodeCorrupt, model.CodeOf(err))
	}
}

func TestUnreadable_IsCorruptOnlyWhenEveryCopyIsDamaged(t *testing.T) {
	damaged := model.Errorf(model.CodeCorrupt, "read", "damaged")
	behind := model.Errorf(model.CodeUnavailable, "read", "behind").With(model.DetailReason, model.ReasonBehind)
	away := model.Errorf(model.CodeDeadlineExceeded, "ask", "no answer")
	for _, c := range []struct {
		a, b error
		code model.Code
		said string
	}{
		{damaged, damaged, model.CodeCorrupt,
			"every copy of a piece of the file is damaged (volume 3 on n-1, n-2); delete the file or store it again"},
		{damaged, away, model.CodeUnavailable, "a piece of the file is on n-2, which cannot be reached now (volume " +
			"3); it can be read again when that worker is back"},
		{away, behind, model.CodeUnavailable, "a piece of the file is on n-1, which cannot be reached now"},
		{away, away, model.CodeUnavailable, "a piece of the file is on n-1 or n-2, which"},
		{behind, behind, model.CodeUnavailable,
			"no copy of a piece of the file is whole at the moment (volume 3): n-1, n-2 behind"},
		{damaged, behind, model.CodeUnavailable,
			"no copy of a piece of the file is whole at the moment (volume 3): n-2 behind"},
	} {
		err := unreadable(&messages.Extent{Volume: 3}, []string{"n-1", "n-2"}, failures{"n-1": c.a, "n-2": c.b})
		assert.Equal(t, c.code, model.CodeOf(err), c.said)
		assert.Contains(t, err.Error(), c.said)
	}
}

// askedMembers records which workers are asked. The one named silent never answers.
type askedMembers struct {
	silent string
	asked  []string
}

func (a *askedMembers) Ask(_ context.Context, to *actor.PID, _ messages.Headed) (proto.Message, error) {
	if a.asked = append(a.asked, to.Address); to.Address == a.silent {
		return nil, model.Errorf(model.CodeDeadlineExceeded, "ask", "no answer: %w", context.DeadlineExceeded)
	}
	return &messages.ReadExtentReply{Body: []byte("x")}, nil
}

func TestReadExtent_MembersTakeTurnsAndASilentOneDelaysOnlyOnePiece(t *testing.T) {
	for silent, want := range map[string][]string{
		"":  {"a", "b", "c", "a", "b", "c"},
		"b": {"a", "b", "c", "c", "a", "c", "c"},
	} {
		workers := &askedMembers{silent: silent}
		c := New(Config{Asker: workers, Node: "edge",
			Worker: func(node model.NodeID) *actor.PID { return actor.NewPID(string(node), "worker") }})
		members := []*messages.VolumeMember{{Node: "a"}, {Node: "b"}, {Node: "c"}}
		c.holders.learn([]*messages.VolumeRow{{Id: 3, Members: members}}, nil)
		e := &messages.Extent{Volume: 3, BodyBytes: model.MaxExtentBytes}
		require.True(t, c.Remote(e))
		for i := range uint64(6) {
			_, err := c.ReadExtent(t.Context(), e, i*stripeBytes, i*stripeBytes+1, nil)
			require.NoError(t, err)
		}
		assert.Equal(t, want, workers.asked)
	}
}
