package hub

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/data/mirror"
	"tiercel/internal/data/releases"
	"tiercel/internal/data/upstream"
	"tiercel/messages"
)

// deepFiles is a release whose files are each below 400 directories of their own.
type deepFiles struct {
	releases.Store
	files int
}

func (d deepFiles) List(_ context.Context, req *messages.List) (*messages.ListReply, error) {
	page := &messages.ListReply{}
	for i := range d.files {
		if path := fmt.Sprintf("/m/%04d/%sf", i, strings.Repeat("d/", 399)); path > req.After {
			page.Files = append(page.Files, &messages.ListedFile{Path: path, Row: &messages.FileRow{}})
		}
	}
	return page, nil
}

func TestTree_DeepPathsComeInSmallPagesWithEachEntryOnce(t *testing.T) {
	var paths []string
	for req, more := (&messages.List{Prefix: "/m/"}), true; more; more = req.After != "" {
		page, _ := deepFiles{files: 9}.List(t.Context(), req)
		var entries []entry
		entries, req.After = pageEntries(&messages.Release{Directory: "/m/"}, req, page)
		require.Less(t, len(entries), 1000)
		for _, e := range entries {
			paths = append(paths, e.Path)
		}
	}
	assert.True(t, slices.IsSorted(paths))
	assert.Len(t, paths, 9*401)
}

func TestSiblings_AreCompleteOrAbsent(t *testing.T) {
	for files, want := range map[int]int{1000: 1000, 2000: 0, 1_000_000: 0} {
		all, err := siblingsOf(t.Context(), releases.Service{Store: deepFiles{files: files}},
			&messages.Release{Directory: "/m/", Files: uint64(files)}, func(string) bool { return false })
		require.NoError(t, err)
		assert.Len(t, all, want)
	}
}

func TestUpstreamTree_ListsEachEntryOnceAcrossPages(t *testing.T) {
	tree := &upstreamTree{Commit: &mirror.Commit{}, stored: &messages.Release{Directory: "/d/"}}
	for _, path := range []string{"a.x", "a/b", "a/c/d", "a/c/e", "a0"} {
		tree.Files = append(tree.Files, upstream.File{Path: path})
	}
	for q, want := range map[*messages.List][]string{
		{Delimiter: "/"}:                  {"/d/a.x", "/d/a/", "/d/a0"},
		{Prefix: "/d/a/", Delimiter: "/"}: {"/d/a/b", "/d/a/c/"},
		{Prefix: "/d/a/"}:                 {"/d/a/b", "/d/a/c/d", "/d/a/c/e"},
	} {
		var got []string
		q.Limit = 1
		for range want {
			page, _ := tree.List(t.Context(), q)
			got, q.After = append(got, page.Prefixes...), page.Next
			for _, f := range page.Files {
				got = append(got, f.Path)
			}
		}
		assert.Equal(t, want, got)
		assert.Empty(t, q.After)
	}
}
