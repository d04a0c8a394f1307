package releases

import (
	"bytes"
	"context"
	"crypto/sha256"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// shelf has the releases of /m/. The id of each is its name.
type shelf struct {
	Store
	latest string
	files  map[string][]*messages.ListedFile
}

func (s *shelf) Query(ctx context.Context, q *messages.Query) (*messages.QueryReply, error) {
	name := q.GetRelease().Ref
	if name == model.LatestRelease {
		name = s.latest
	}
	_, err := s.List(ctx, &messages.List{Release: name})
	return &messages.QueryReply{Release: &messages.Release{Directory: "/m/", Name: name, Id: name, Key: name}}, err
}

func (s *shelf) List(_ context.Context, req *messages.List) (*messages.ListReply, error) {
	if s.files[req.Release] == nil {
		return nil, model.Errorf(model.CodeNotFound, "list", "gone").With(model.DetailReason, model.ReasonNoRelease)
	}
	return &messages.ListReply{Files: s.files[req.Release]}, nil
}

func newShelf() *shelf {
	file := func(name string, size uint64, hash byte) *messages.ListedFile {
		digests := &messages.Digests{Sha256: bytes.Repeat([]byte{hash}, sha256.Size)}
		return &messages.ListedFile{Path: "/m/" + name, Row: &messages.FileRow{SizeBytes: size, Digests: digests}}
	}
	return &shelf{latest: "old", files: map[string][]*messages.ListedFile{
		"old": {file("a", 1, 1), file("b", 2, 1), file("same", 3, 1)},
		"new": {file("a", 1, 2), file("c", 4, 1), file("same", 3, 1)},
	}}
}

func TestRead_TellsADeletedReleaseFromAMissingFile(t *testing.T) {
	for _, c := range []struct {
		ref, path, reason string
		deleted           bool
		code              model.Code
	}{
		{ref: "old", path: "/m/none", code: model.CodeNotFound},
		{ref: "old", path: "/m/a", deleted: true, code: model.CodeNotFound, reason: model.ReasonNoRelease},
		{ref: model.LatestRelease, path: "/m/a", deleted: true},
	} {
		store := newShelf()
		err := Service{Store: store}.Read(t.Context(), c.path, c.ref, func(r *messages.Release, _ string) error {
			if r.Name == "new" {
				return nil
			}
			if c.deleted {
				store.latest, store.files["old"] = "new", nil
			}
			return model.Errorf(model.CodeNotFound, "stat", "no file")
		})
		assert.Equal(t, c.code, model.CodeOf(err), "%+v", c)
		assert.Equal(t, c.reason, model.ReasonOf(err), "%+v", c)
	}
}

func TestDiff_ListsChangesByPath(t *testing.T) {
	d, err := Service{Store: newShelf()}.Diff(t.Context(), "/m", "old", "new")
	require.NoError(t, err)
	assert.Equal(t, []Change{{"a", Changed, 1}, {"b", Removed, 2}, {"c", Added, 4}}, d.Changes)
}

// stores answers a listing with groups, and records the request.
type stores struct {
	Store
	asked  *messages.ReleaseDirectoriesQuery
	groups []string
}

func (s *stores) Query(_ context.Context, q *messages.Query) (*messages.QueryReply, error) {
	s.asked = q.GetReleaseDirectories()
	return &messages.QueryReply{ReleaseDirectories: &messages.ReleaseDirectories{Directories: s.groups}}, nil
}

func TestDirectories_AreThoseBelowThatHaveReleases(t *testing.T) {
	store := &stores{groups: []string{"/m/", "/m/a/b/"}}
	dirs, err := Service{Store: store}.Directories(t.Context(), "/m")
	require.NoError(t, err)
	assert.Equal(t, []string{"/m/a/b/"}, dirs)
	assert.Equal(t, "/m/", store.asked.Prefix)
}

func TestRead_NeverReportsAListedFileAsMissing(t *testing.T) {
	err := Service{Store: newShelf()}.Read(t.Context(), "/m/a", "old", func(*messages.Release, string) error {
		return model.Errorf(model.CodeNotFound, "read", "moved")
	})
	assert.Equal(t, model.CodeUnavailable, model.CodeOf(err))
}

// pagedShelf begins each listing with an empty page.
type pagedShelf struct {
	*shelf
	err error // of the second page
}

func (s pagedShelf) List(_ context.Context, req *messages.List) (*messages.ListReply, error) {
	if req.After == "" {
		return &messages.ListReply{Next: "/m/"}, nil
	}
	return &messages.ListReply{Files: s.files[req.Release]}, s.err
}

func TestDiff_IsCompleteOrFails(t *testing.T) {
	store := newShelf()
	d, err := Service{Store: pagedShelf{store, nil}}.Diff(t.Context(), "/m", "old", "new")
	require.NoError(t, err)
	assert.Len(t, d.Changes, 3)
	_, err = Service{Store: pagedShelf{store, assert.AnError}}.Diff(t.Context(), "/m", "old", "new")
	assert.ErrorIs(t, err, assert.AnError)
	store.files["new"] = slices.Repeat(store.files["new"][:1], maxChanges+1)
	_, err = Service{Store: store}.Diff(t.Context(), "/m", "old", "new")
	assert.Equal(t, model.CodeTooLarge, model.CodeOf(err))
}

// replies answers queries in turn, each with a *messages.QueryReply or an error.
type replies struct {
	Store
	left []any
}

func (s *replies) Query(context.Context, *messages.Query) (*messages.QueryReply, error) {
	reply, _ := s.left[0].(*messages.QueryReply)
	err, _ := s.left[0].(error)
	s.left = s.left[1:]
	return reply, err
}

func TestList_HasOneCurrentReleaseAfterAnActivationBetweenItsPages(t *testing.T) {
	page := func(name, next string) any {
		current := []*messages.Release{{Name: name, Current: true}}
		return &messages.QueryReply{Releases: &messages.ReleasesPage{Releases: current, Next: next}}
	}
	all, err := Service{Store: &replies{left: []any{page("a", "a"), page("b", "")}}}.List(t.Context(), "/m/")
	require.NoError(t, err)
	require.Len(t, all, 2)
	for _, r := range all {
		assert.Equal(t, r.Name == "b", r.Current)
	}
}

func TestAddressOf_ReportsAPlainPathOnlyIfThatIsCertain(t *testing.T) {
	gone := model.Errorf(model.CodeNotFound, "get", "gone").With(model.DetailReason, model.ReasonNoRelease)
	found := &messages.QueryReply{Release: &messages.Release{Name: "v1", Tags: []string{"best"}}}
	releasesIn := func(dir string) any {
		return &messages.QueryReply{ReleaseDirectories: &messages.ReleaseDirectories{Directories: []string{dir}}}
	}
	for _, c := range []struct {
		ref     string
		replies []any
		address bool
		err     error
	}{
		{"best", []any{found}, true, nil},
		{"0123abcd", []any{found}, true, nil},
		{"main", []any{gone, releasesIn("/m/")}, true, nil},
		{"main", []any{gone, releasesIn("/m/below/")}, false, nil},
		{"v2", []any{gone}, false, nil},
		{"latest", []any{gone, releasesIn("/m/")}, true, nil},
		{"latest", []any{gone, releasesIn("/m/below/")}, false, nil},
		{"v1", []any{assert.AnError}, false, assert.AnError},
		{"latest", []any{gone, assert.AnError}, false, assert.AnError},
	} {
		a, err := Service{Store: &replies{left: c.replies}}.AddressOf(t.Context(), "/m@"+c.ref+"/f")
		assert.Equal(t, c.address, a != nil, c)
		assert.Equal(t, c.err, err, c)
	}
}
