package feeds

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/feed"
	"tiercel/internal/data/changes"
	"tiercel/messages"
)

func TestNarrowed_LetsTheCatalogSkipWhatNoPartContains(t *testing.T) {
	for want, parts := range map[string][]string{
		"/d/pub":  {"/d/pub", "/d/pub/"},
		"/d/a/":   {"/d/a/x", "/d/a/x/", "/d/a/y", "/d/a/y/"},
		"/d/":     {"/d/a", "/d/a/", "/d/b", "/d/b/"},
		"/d/one/": {"/d/one/"},
	} {
		req := narrowed(changes.Request{Prefix: "/d/", After: &messages.ChangeCursor{}, Limit: 1}, parts)
		assert.Equal(t, want, req.Prefix)
		assert.Zero(t, req.Limit, "a limit of 1 would take one query for each hidden change")
	}
	assert.Equal(t, "/d/", narrowed(changes.Request{Prefix: "/d/"}, []string{"/d/a/"}).Prefix)
}

func TestDescribe_AppliesTheLimitToTheVisibleChanges(t *testing.T) {
	page := &messages.ChangesPage{Cursor: &messages.ChangeCursor{Number: 9}}
	for i, path := range []string{"/ab", "/a", "/b/x", "/a/x", "/b/y"} {
		page.Changes = append(page.Changes, &messages.Change{
			Cursor: &messages.ChangeCursor{Number: uint64(i)}, Row: &messages.ChangeRow{Path: path},
		})
	}
	first := describe(page, []string{"/a", "/a/"}, 1)
	assert.Equal(t, "/a", first.Changes[0].Path)
	assert.Equal(t, feed.FormatCursor(page.Changes[1].Cursor), first.Cursor)
	assert.True(t, first.More)

	both := describe(page, []string{"/a", "/a/"}, 2)
	assert.Len(t, both.Changes, 2)
	assert.Equal(t, feed.FormatCursor(page.Cursor), both.Cursor)
	assert.False(t, both.More)
}
