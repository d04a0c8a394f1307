package releases

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// largeStore accepts every request. Its releases claim to have the most files.
type largeStore struct{}

func (largeStore) List(context.Context, *messages.List) (*messages.ListReply, error) {
	return &messages.ListReply{Releases: []*messages.Release{{Files: model.MaxAtomicFiles}}}, nil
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
	turns := Turns{Changes: heldTurns{"busy": true}, Listings: heldTurns{"busy": true}}
	ctx := t.Context()
	failure := func(_ any, err error) error { return err }
	for _, tenant := range []string{"busy", "other"} {
		s := Service{Store: largeStore{}, Tenant: tenant, Turns: turns}
		for name, err := range map[string]error{
			"publish":  failure(s.Publish(ctx, Publication{})),
			"activate": failure(s.Activate(ctx, "/m", "a", nil)),
			"delete":   s.Delete(ctx, "/m", "a"),
			"discard":  s.Discard(ctx, "/s"),
			"rename":   failure(s.MoveDirectory(ctx, "/m", "/n", false)),
			"diff":     failure(s.Diff(ctx, "/m", "a", "b")),
		} {
			if tenant == "busy" {
				assert.Equal(t, model.CodeOverloaded, model.CodeOf(err), name)
			} else {
				assert.NoError(t, err, name)
			}
		}
		assert.NoError(t, failure(s.Lease(ctx, "/m", "a", "", 0)))
	}
}
