package s3

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// In these tests time stands still, so a record expires only when a test waits for that.

func TestRecord_ChangesKeepEachOtherAndTheCreationTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		other, before := siteOf(t, s.store), s.want("", "writer", "GET /", "")
		s.store.afterList = func() { other.want("", "writer", "PUT /pail?cors", someCORS) }
		s.want("", "writer", "PUT /pail?tagging", someTags)
		assert.Contains(t, s.want("", "writer", "GET /pail?cors", ""), "https://app")
		assert.Contains(t, other.want("", "writer", "GET /pail?tagging", ""), "blue")
		assert.Equal(t, before, s.want("", "writer", "GET /", ""))
	})
}

func TestRecord_IsUsedFromMemoryUntilItExpiresOrThisNodeChangesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		other, lists := siteOf(t, s.store), s.store.lists
		s.want("", "writer", "GET /pail/shut/a", "", "Origin: https://app")
		assert.Equal(t, lists, s.store.lists)

		other.store.afterList = func() { other.setPolicy(says(deny, "*", "*", "/shut/*")) }
		other.want("", "writer", "GET /pail/open/a", "") // has read the record from before the change
		other.want(forbidden, "writer", "GET /pail/shut/a", "")

		<-time.After(recordLifetime)
		s.want(forbidden, "writer", "GET /pail/shut/a", "")
	})
}

func TestDeleteBucket_IsRejectedWhileTheBucketHasReleases(t *testing.T) {
	s := newSite(t)
	s.want("", "writer", "PUT /models", "")
	s.store.released = []string{"/models/llm/", "/models2/"}
	assert.Contains(t, s.want("BucketNotEmpty", "writer", "DELETE /models", ""), "/models/llm/ has releases")
	s.store.released[0] = model.StagingAddress("/models/llm/", 1)
	assert.Contains(t, s.want("BucketNotEmpty", "writer", "DELETE /models", ""), s.store.released[0])
	s.store.released = s.store.released[1:]
	s.want("", "writer", "DELETE /models", "")
}

func TestBucketCache_AllInterfacesSeeWhatOneHasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		other := siteOf(t, s.store)
		policies := func() int {
			all, err := s.server.Buckets.All(t.Context(), "default")
			require.NoError(t, err)
			return len(all)
		}
		other.setPolicy(says(deny, "writer", getObject, "/shut/*"))
		s.want("", "writer", "GET /pail/shut/a", "")
		assert.Equal(t, 1, policies())
		s.want(forbidden, "writer", "GET /pail/shut/a", "")

		s.want("", "admin", "DELETE /pail?policy", "")
		assert.Zero(t, policies())
		other.setPolicy(says(deny, "writer", getObject, "/shut/*"))
		s.want(forbidden, "writer", "GET /pail/shut/a", "")
		assert.Equal(t, 1, policies())
		s.server.Buckets.kept = maxRecords
		s.server.Buckets.tenants["default"].policies = nil
		assert.Equal(t, 1, policies(), "after a sweep")
	})
}

type querier func() (*messages.QueryReply, error)

func (f querier) Query(context.Context, *messages.Query) (*messages.QueryReply, error) { return f() }

func TestBucketCache_MissesNoPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		page, during := &messages.QueryReply{}, func() {}
		var failure error
		c := NewBucketCache(querier(func() (*messages.QueryReply, error) {
			defer during()
			return page, failure
		}))
		hasAfter := func(d time.Duration) bool {
			<-time.After(d)
			all, err := c.All(t.Context(), "acme")
			require.Equal(t, failure, err)
			return all["b"] != nil
		}
		during = func() {
			row := &bucketRow{Version: 7, Policy: "unreadable"}
			buckets := &messages.BucketsPage{Buckets: []*messages.NamedBucket{{Name: "b", Row: row}}}
			page, during = &messages.QueryReply{Buckets: buckets}, func() {}
			c.drop(bucketID{"acme", "b"})
		}
		assert.False(t, hasAfter(0))
		assert.True(t, hasAfter(0), "a change during a read")
		page = &messages.QueryReply{Unchecked: true}
		assert.True(t, hasAfter(recordLifetime), "a catalog that is behind")
		assert.True(t, hasAfter(2*tenantIdleTime), "also after a pause")
		page = &messages.QueryReply{}
		assert.True(t, hasAfter(0), "from memory")
		assert.False(t, hasAfter(recordLifetime))
		failure = assert.AnError
		hasAfter(recordLifetime)
	})
}
