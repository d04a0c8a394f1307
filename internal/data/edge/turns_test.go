package edge

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/data/credit"
	"tiercel/internal/env"
	"tiercel/messages"
)

func TestQuery_EveryKindThatReturnsAPageWaitsForATurn(t *testing.T) {
	turns := credit.NewPool(env.Live{}, 1)
	require.NoError(t, turns.Wait(t.Context(), "another", 1))
	var turn credit.ListingTurn
	turn.Begin(turns, true)
	ctx, cancel := context.WithCancel(credit.WithListingTurn(t.Context(), &turn))
	cancel() // a query that waits fails immediately

	var exempt []string
	kinds := new(messages.Query).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		q := &messages.Query{Tenant: "acme"}
		q.ProtoReflect().Mutable(kinds.Get(i))
		if _, err := credit.AwaitListingTurn(ctx, q.Tenant, rowsOf(q)); err == nil {
			exempt = append(exempt, string(kinds.Get(i).Name()))
		}
	}
	assert.ElementsMatch(t, []string{
		"versioning", "release", "upload_lease", "renamed", "access", "audit_outbox",
		"buckets", "encoding", "lifecycle",
	}, exempt)

	_, err := new(Client).Query(ctx, messages.NewQuery("acme", &messages.ReleasesQuery{Directory: "/models/m/"}))
	assert.ErrorContains(t, err, "busy with other listings")
	assert.EqualValues(t, 1, rowsOf(messages.NewQuery("acme", &messages.ReleaseDirectoriesQuery{Limit: 1})))
}
