package access

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// flatLister lists sorted paths, without a delimiter. Like the catalog, it ignores OnePath for current files. Only the
// pages of the prefix /a/ are unchecked.
func flatLister(paths ...string) Lister {
	return func(req *messages.List) (*messages.ListReply, error) {
		page := &messages.ListReply{Unchecked: req.Prefix == "/a/"}
		for _, path := range paths {
			if path <= req.After || !strings.HasPrefix(path, req.Prefix) {
				continue
			}
			if len(page.Files) == int(req.Limit) {
				page.Next = page.Files[len(page.Files)-1].Path
				break
			}
			page.Files = append(page.Files, &messages.ListedFile{Path: path})
		}
		return page, nil
	}
}

func TestListWithin_ShowsEachReadableEntryOnceAtEveryPageSize(t *testing.T) {
	list := flatLister("/a/1", "/a/2", "/b", "/b-secret", "/c-secret", "/d/x/1", "/d/y/1", "/d/z/secret", "/f", "/g/1",
		"/g/2")
	parts := []string{"/a/", "/b", "/c", "/d/x/", "/d/y/", "/e/", "/ee", "/f", "/g/"}
	for delimiter, want := range map[string][]string{
		"":  {"/a/1", "/a/2", "/b", "/d/x/1", "/d/y/1", "/f", "/g/1", "/g/2"},
		"/": {"/a/", "/b", "/d/", "/f", "/g/"},
	} {
		for limit := 1; limit <= len(want)+1; limit++ {
			req := &messages.List{Prefix: "/", Delimiter: delimiter, Limit: uint32(limit)}
			var got []string
			for range len(want) + 1 {
				page, err := ListWithin(list, req, parts)
				require.NoError(t, err)
				require.LessOrEqual(t, len(page.Files)+len(page.Prefixes), limit)
				got = append(got, page.Prefixes...)
				for _, f := range page.Files {
					got = append(got, f.Path)
				}
				if req.After = page.Next; page.Next == "" {
					break
				}
				require.Equal(t, limit, len(page.Files)+len(page.Prefixes), "only the last page may be short")
			}
			assert.ElementsMatch(t, want, got, "delimiter %q, limit %d", delimiter, limit)
		}
	}
}

func TestListWithin_RequestsOnlyWhatThePageNeeds(t *testing.T) {
	type call struct {
		prefix  string
		limit   uint32
		onePath bool
	}
	for name, c := range map[string]struct {
		req  *messages.List
		want []call
	}{
		"parts before the cursor are skipped": {&messages.List{After: "/b-x", Limit: 9}, []call{{"/c/", 9, false}}},
		"one file proves a common prefix": {
			&messages.List{After: "/b-x", Delimiter: "/", Limit: 9}, []call{{"/c/", 1, false}},
		},
		"all versions of a single file are listed": {
			&messages.List{After: "/b", Of: messages.List_VERSIONS, Limit: 9},
			[]call{{"/b", 9, true}, {"/c/", 9, false}},
		},
	} {
		var calls []call
		c.req.Prefix = "/"
		_, err := ListWithin(func(req *messages.List) (*messages.ListReply, error) {
			calls = append(calls, call{req.Prefix, req.Limit, req.OnePath})
			return &messages.ListReply{}, nil
		}, c.req, []string{"/a/", "/b", "/c/"})
		require.NoError(t, err)
		assert.Equal(t, c.want, calls, name)
	}
}

func TestListWithin_IsUncheckedIfAnyPartIs(t *testing.T) {
	page, err := ListWithin(flatLister(), &messages.List{Prefix: "/", Limit: 9}, []string{"/a/", "/b/"})
	require.NoError(t, err)
	assert.True(t, page.Unchecked)
}
