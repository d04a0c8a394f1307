package mirror

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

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
	return &messages.QueryReply{Releases: page}, nil
}

func TestMirror_WaitsForAPublishInStepsForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Mirror{env: env.OrLive(nil), store: publishingStore{appears: time.Now().Add(retryAfter + time.Second)}}
		assert.Equal(t, model.CodeOverloaded, model.CodeOf(m.awaitPublish(t.Context(), Request{})))
		assert.NoError(t, m.awaitPublish(t.Context(), Request{}))
	})
}
