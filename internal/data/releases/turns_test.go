package releases

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// largeStore accepts every request. Its releases claim to have the most files.
type largeStore struct{ Store }

func (largeStore) Query(_ context.Context, _ *messages.Query) (*messages.QueryReply, error) {
	return &messages.QueryReply{Release: &messages.Release{Files: model.MaxAtomicFiles}}, nil
}

func (largeStore) List(context.Context, *messages.List) (*messages.ListReply, error) {
	return &messages.ListReply{}, nil
}

func (largeStore) ChangeRelease(context.Context, *messages.ChangeRelease) (*messages.CommandResult, error) {
	return &messages.CommandResult{}, nil
}

func (largeStore) MoveDirectory(context.Context, *messages.MoveDirectory) (*messages.CommandResult, error) {
	return &messages.CommandResult{}, nil
}

// heldTurns has one turn for each owner. A wait for it times out immediately.
type heldTurns map[string]bool

func (h heldTurns) Wait(_ context.Context, owner string, _ int64) error {
	if h[owner] {
		return context.DeadlineExceeded
	}
	h[owner] = true
	return nil
}

func (h heldTurns) Release(owner string, _ int64) { delete(h, owner) }

func TestTurns_ABusyTenantDelaysOnlyItsOwnLargeRequests(t *testing.T) {
	s := Service{Store: largeStore{}, Tenant: "busy", Turns: heldTurns{"busy": true}}
	_, err := s.Diff(t.Context(), "/m", "a", "b")
	assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
	s.Tenant = "other"
	for range 2 {
		_, err = s.Diff(t.Context(), "/m", "a", "b")
		assert.NoError(t, err)
	}
}
