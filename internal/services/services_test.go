package services

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

func testStatus(context.Context) (*messages.ClusterStatusReply, error) {
	conf, err := proto.Marshal(&raftpb.ConfState{Voters: []uint64{1, 2}})
	left := messages.WorkerState_LEFT
	return &messages.ClusterStatusReply{
		ConfState: conf, WorkerNodes: []string{"member", "leaving", "left"},
		Workers: []*messages.WorkerRow{{RaftId: 1}, {RaftId: 2, State: left}, {RaftId: 3, State: left}},
	}, err
}

func TestRemoved_OmitsANodeThatStillVotes(t *testing.T) {
	status, err := testStatus(t.Context())
	require.NoError(t, err)
	assert.Equal(t, []string{"left"}, Removed(status))
}

func TestRegistry_ServesOnlyMembersWithinItsLimits(t *testing.T) {
	r := New(t.Context(), env.Guard{Env: env.Live{}, Report: func(*env.Panic) {}}, "self", testStatus)
	r.Register("double", func(_ context.Context, _ model.NodeID, b []byte) ([]byte, error) {
		return make([]byte, 2*len(b)), nil
	})
	r.Register("stuck", func(ctx context.Context, _ model.NodeID, _ []byte) ([]byte, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	})
	call := func(from, service string, bytes int) <-chan error {
		done := make(chan error, 1)
		r.Start(&messages.CallNode{Header: &messages.Header{Origin: from}, Service: service,
			Request: make([]byte, bytes)},
			func(_ []byte, err error) { done <- err })
		return done
	}
	r.Register("broken", func(context.Context, model.NodeID, []byte) ([]byte, error) { panic("bug") })
	for range maxCalls + 1 {
		require.Equal(t, model.CodeInternal, model.CodeOf(<-call("member", "broken", 0)))
	}
	for range maxCalls {
		call("member", "stuck", 0)
	}
	assert.Equal(t, model.CodeOverloaded, model.CodeOf(<-call("member", "stuck", 0)))
	require.NoError(t, <-call("member", "double", 1))
	for _, from := range []string{"", "stranger", "leaving", "left"} {
		assert.Equal(t, model.CodePermissionDenied, model.CodeOf(<-call(from, "double", 1)), from)
	}
	assert.Equal(t, model.CodeNotFound, model.CodeOf(<-call("member", "other", 1)))
	require.ErrorContains(t, <-call("member", "double", MaxBytes+1), "the request exceeds")
	require.ErrorContains(t, <-call("member", "double", MaxBytes), "the response exceeds")
}
