package backend

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestPolicyCache_MissesNoPolicy(t *testing.T) {
	now, page, during := time.Unix(1e9, 0), &messages.ListReply{}, func() {}
	var failure error
	c := NewPolicyCache(func(context.Context, *messages.List) (*messages.ListReply, error) {
		defer during()
		return page, failure
	})
	c.now = func() time.Time { return now }
	hasAfter := func(d time.Duration) bool {
		now = now.Add(d)
		all, err := c.All(t.Context(), "acme")
		require.Equal(t, failure, err)
		return all["b"] != nil
	}
	during = func() {
		row := &messages.BucketRow{Version: 7, Policy: "unreadable"}
		page, during = &messages.ListReply{Buckets: []*messages.NamedBucket{{Name: "b", Row: row}}}, func() {}
		c.Forget("acme")
	}
	assert.False(t, hasAfter(0))
	assert.True(t, hasAfter(0), "a change during a read")
	page = &messages.ListReply{Unchecked: true}
	assert.True(t, hasAfter(policyLifetime), "a catalog that is behind")
	page = &messages.ListReply{}
	assert.True(t, hasAfter(0), "from memory")
	assert.False(t, hasAfter(policyLifetime))
	failure = assert.AnError
	hasAfter(policyLifetime)
}
