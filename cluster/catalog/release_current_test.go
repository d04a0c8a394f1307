package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestRelease_TheCurrentOnesAreListedByDirectory(t *testing.T) {
	r := newRig(t)
	list := func(tenant, prefix, after string) []*messages.Release {
		m := &messages.CurrentReleasesQuery{Prefix: prefix, After: after}
		return r.c.Query(messages.NewQuery(tenant, m)).Releases.Releases
	}
	first := r.published("a", 5)
	r.published("b", 6)
	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a"))
	require.Len(t, list("default", "/", ""), 1)
	assert.Equal(t, first.Id, list("default", llm, "/a/")[0].Id)
	assert.Empty(t, list("default", "/", llm))
	assert.Empty(t, list("default", "/a/", ""))
	assert.Empty(t, list("default", llm, "/z/"))
	assert.Empty(t, list("other", "/", ""))

	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "a"))
	assert.Empty(t, list("default", "/", "")[0].Id)
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "b"))
	assert.Empty(t, list("default", "/", ""))
}
