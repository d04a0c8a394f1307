package mirror

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/mirroring"
	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/messages"
)

// publishingStore has a directory whose first release appears at a time.
type publishingStore struct {
	Store
	appears time.Time
}

func (s publishingStore) Query(context.Context, *messages.Query) (*messages.QueryReply, error) {
	page := &messages.ReleasesPage{Publishing: time.Now().Before(s.appears)}
	if !page.Publishing {
		page.Releases = []*messages.Release{{Author: mirroring.Author}}
	}
	return &messages.QueryReply{Releases: page}, nil
}

func TestMirror_WaitsForAPublishInStepsForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Mirror{env: env.OrLive(nil), store: publishingStore{appears: time.Now().Add(retryAfter + time.Second)}}
		_, err := m.awaitReleases(t.Context(), model.DefaultTenant, mirroring.Repo{})
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(err))
		all, err := m.awaitReleases(t.Context(), model.DefaultTenant, mirroring.Repo{})
		assert.NoError(t, err)
		assert.Len(t, all, 1)
	})
}
