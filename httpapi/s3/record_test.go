package s3

import (
	"testing"
	"testing/synctest"
	"time"

	"tiercel/cluster/model"

	"github.com/stretchr/testify/assert"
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
