package releases

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/credit"
	"tiercel/messages"
)

// largeStore accepts every request. Its releases claim to have the most files.
type largeStore struct{}

func (largeStore) List(context.Context, *messages.List) (*messages.ListReply, error) {
	return &messages.ListReply{Releases: []*messages.Release{{Files: model.MaxReleaseFiles}}}, nil
}

func (largeStore) ChangeRelease(context.Context, *messages.ChangeRelease) (*messages.CommandResult, error) {
	return &messages.CommandResult{}, nil
}

func (largeStore) MoveDirectory(context.Context, *messages.MoveDirectory) (*messages.CommandResult, error) {
	return &messages.CommandResult{}, nil
}

func TestTurns_ABusyTenantDelaysOnlyItsOwnLargeRequests(t *testing.T) {
	turns := Turns{Changes: credit.NewPool(2), Listings: credit.NewPool(2)}
	require.NoError(t, turns.Changes.Wait(t.Context(), "busy", 1))
	require.NoError(t, turns.Listings.Wait(t.Context(), "busy", 1))
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // a request that would wait fails at once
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
			"list":     failure(s.AllFiles(ctx, &messages.Release{Files: model.MaxReleaseFiles})),
		} {
			if tenant == "busy" {
				assert.Equal(t, model.CodeOverloaded, model.CodeOf(err), name)
			} else {
				assert.NoError(t, err, name)
			}
		}
		assert.NoError(t, failure(s.Lease(ctx, "/m", "a", "", 0)))
		assert.NoError(t, failure(s.AllFiles(ctx, &messages.Release{Files: 1})))
	}
}
