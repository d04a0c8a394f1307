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
	"tiercel/internal/data/edge/fetch"
	"tiercel/messages"
)

// slowMember is a worker that shows no progress for so long, and a gateway that does not
// know the volume.
type slowMember struct {
	takes     time.Duration
	unchecked bool // the gateway has no master to ask
}

func (s slowMember) Ask(_ context.Context, _ *actor.PID, msg messages.Headed) (proto.Message, error) {
	if _, ok := msg.(*messages.ReadExtent); !ok {
		return &messages.DescribeVolumesReply{Unchecked: s.unchecked}, nil
	}
	if msg.GetHeader().BudgetMs < s.takes.Milliseconds() {
		return nil, model.Errorf(model.CodeDeadlineExceeded, "ask", "no answer")
	}
	return &messages.ReadExtentReply{Body: []byte("0123456789")}, nil
}

func (s slowMember) read(t *testing.T) ([]byte, error) {
	c := New(Config{Asker: s, Gateway: actor.NewPID("here", "gateway"), Node: "n-edge", StepTimeout: time.Minute,
		BodyCredit: 64 << 20,
		Disk:       func(node string) *actor.PID { return actor.NewPID(node, "worker") }})
	c.learn([]*messages.VolumeRow{on(3, "n-1", "n-2")}, nil)
	return c.ReadExtent(t.Context(), &messages.Extent{Volume: 3, BodyBytes: 10}, 0, 10, nil)
}

func TestReadExtent_AMemberThatIsSlowIsGivenMoreTimeWhenNobodyIsFaster(t *testing.T) {
	out, err := slowMember{takes: 2 * time.Second, unchecked: true}.read(t)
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
		c.learn([]*messages.VolumeRow{{Id: 3, Lost: []*messages.LostRange{checkLost}}}, nil)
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
			"3); it can be read again when that disk is back"},
		{away, behind, model.CodeUnavailable, "a piece of the file is on n-1, which cannot be reached now"},
		{away, away, model.CodeUnavailable, "a piece of the file is on n-1 or n-2, which"},
		{behind, behind, model.CodeUnavailable,
			"no copy of a piece of the file is whole at the moment (volume 3): n-1, n-2 behind"},
		{damaged, behind, model.CodeUnavailable,
			"no copy of a piece of the file is whole at the moment (volume 3): n-2 behind"},
	} {
		err := unreadable(&messages.Extent{Volume: 3}, []string{"n-1", "n-2"}, fetch.Failures{"n-1": c.a, "n-2": c.b})
		assert.Equal(t, c.code, model.CodeOf(err), c.said)
		assert.Contains(t, err.Error(), c.said)
	}
}
