package images

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/messages"
)

// leaseLog records the ids of the leased releases.
type leaseLog struct {
	releases.Store
	ids []string
}

func (l *leaseLog) ChangeRelease(_ context.Context, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	l.ids = append(l.ids, m.Name)
	return &messages.CommandResult{}, nil
}

func TestHold_KeepsTheFirstReleaseAfterAReadHasContinuedInAnother(t *testing.T) {
	found := &messages.FoundImage{
		Release:      &messages.Release{Id: "first"},
		Alternatives: []*messages.Release{{Id: "read"}, {Id: "unused"}},
		Leased:       []*messages.Release{{Id: "pulled"}},
	}
	log := new(leaseLog)
	service := Service{Service: releases.Service{Store: log}}
	require.NoError(t, service.Hold(t.Context(), releases.NewLeases(env.Live{}), found, found.Alternatives[0]))
	assert.ElementsMatch(t, []string{"first", "pulled", "read"}, log.ids)
}
