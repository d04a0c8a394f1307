package commit

import (
	"cmp"
	"context"
	"crypto/sha256"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/data/pending"
	"tiercel/internal/data/releases"
	"tiercel/internal/env"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

const directory = "/models/o/n/"

var (
	weights     = pending.OID(sha256.Sum256([]byte("weights")))
	errRejected = model.Errorf(model.CodeQuotaExceeded, "store", "rejected")
)

var readable = permit.Log{}.Defer(permit.Use{
	Path: directory, Tree: true, Actions: model.ActionRead, Content: true, Allowed: true,
}, api.AuditRecord{})

func rowOf(id pending.OID) *messages.FileRow {
	return &messages.FileRow{SizeBytes: 7, Digests: &messages.Digests{Sha256: id[:]}}
}

// fakeStore holds the rows of one repository, in which weights is pending. Its commits have one path each.
type fakeStore struct {
	pending.Store
	repo      Repo
	files     map[string]*messages.FileRow // by stored path
	older     []*messages.Release
	pages     map[string]*messages.ListReply // by release id and cursor
	fails     map[string]error               // by action, call or listed release, or by the source of a copy
	area      string                         // of the commit; empty once it has ended
	published *messages.FileRow              // the file "f" of the new release
	command   *messages.ChangeRelease        // that published it
	puts      sync.Mutex
}

func newStore() *fakeStore {
	s := &fakeStore{fails: map[string]error{}}
	s.repo = Repo{
		Releases: releases.Service{Store: s, StepTimeout: time.Minute},
		Pending:  pending.Of(s, env.Live{}, "", directory, &model.Principal{}),
		Current:  &messages.Release{Directory: directory, Id: "current", Key: "current"}, Readable: readable,
	}
	s.files = map[string]*messages.FileRow{s.pendingPath(): rowOf(weights)}
	return s
}

func (s *fakeStore) pendingPath() string { return s.repo.Pending.Path(weights) }
func (s *fakeStore) currentPath() string { return releases.StoredPath(s.repo.Current, directory+"f") }

func (s *fakeStore) ChangeRelease(ctx context.Context, m *messages.ChangeRelease) (*messages.CommandResult, error) {
	switch err := cmp.Or(ctx.Err(), s.fails[m.Action.String()]); {
	case err != nil:
		return nil, err
	case m.Action == messages.ChangeRelease_STAGE:
		s.area = m.From
	case m.Action == messages.ChangeRelease_PUBLISH:
		s.published, s.area, s.command = s.files[m.From+"f"], "", m
	case m.From == s.area:
		s.area = ""
	case m.ExpectFiles == nil:
		clear(s.files)
	}
	return &messages.CommandResult{Details: map[string]string{"path": m.From}}, nil
}

func (s *fakeStore) Query(context.Context, *messages.Query) (*messages.QueryReply, error) {
	return &messages.QueryReply{Releases: &messages.ReleasesPage{Releases: s.older}}, nil
}

func (s *fakeStore) List(_ context.Context, m *messages.List) (*messages.ListReply, error) {
	if m.Release == "" {
		return &messages.ListReply{Files: []*messages.ListedFile{{Path: m.Prefix, Row: s.files[m.Prefix]}}}, nil
	}
	if err := s.fails[m.Release]; err != nil {
		return nil, err
	}
	if page := s.pages[m.Release+m.After]; page != nil {
		return page, nil
	}
	return nil, model.Errorf(model.CodeNotFound, "list", "deleted").With(model.DetailReason, model.ReasonNoRelease)
}

func (s *fakeStore) Stat(_ context.Context, _, path string, _ bool) (*messages.StatReply, error) {
	return &messages.StatReply{Row: s.files[path]}, s.fails["stat"]
}

func (s *fakeStore) Put(_ context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	if err := s.fails["put"]; err != nil {
		return nil, err
	}
	s.puts.Lock()
	defer s.puts.Unlock()
	s.files[req.Path] = rowOf(pending.OID(req.Digests.SHA256))
	return &messages.PutReply{Row: s.files[req.Path]}, nil
}

func (s *fakeStore) Copy(_ context.Context, _, from, to string, _ bool) (*messages.PutReply, error) {
	if err := s.fails[from]; err != nil {
		return nil, err
	}
	s.files[to] = s.files[from]
	return &messages.PutReply{Row: s.files[to]}, nil
}

func (s *fakeStore) Delete(_ context.Context, _, path string, _ *messages.Conditions) (*messages.CommandResult, error) {
	delete(s.files, path)
	return &messages.CommandResult{}, nil
}

type operation func(context.Context, *Draft) error

func addWeights(ctx context.Context, d *Draft) error { return d.AddReference(ctx, "f", weights, nil) }
func addEmpty(ctx context.Context, d *Draft) error   { return d.AddFile(ctx, "f", nil) }

func (s *fakeStore) apply(ctx context.Context, operations ...operation) error {
	read := func(ctx context.Context, d *Draft) (_ string, err error) {
		for _, o := range operations {
			err = cmp.Or(err, o(ctx, d))
		}
		return "", err
	}
	_, err := Apply(ctx, Request{Repo: s.repo, Read: read, Reserve: func(int64) error { return nil }})
	return err
}

func TestApply_AFailedCommitEndsItsAreaAndCanBeRepeated(t *testing.T) {
	for _, step := range []string{"STAGE", newStore().pendingPath(), "PUBLISH"} {
		s := newStore()
		s.fails[step], s.files["other"] = errRejected, rowOf(emptyOID)
		require.ErrorIs(t, s.apply(t.Context(), addWeights), errRejected, step)
		assert.Empty(t, s.area, step)

		clear(s.fails)
		require.NoError(t, s.apply(t.Context(), addWeights), step)
		assert.True(t, weights.Describes(s.published))
		assert.NotContains(t, s.files, s.pendingPath())
		assert.Contains(t, s.files, "other", "a concurrent push keeps its objects")
	}
}

func TestApply_EndsItsAreaAfterTheClientIsGone(t *testing.T) {
	s := newStore()
	ctx, cancel := context.WithCancel(t.Context())
	require.Error(t, s.apply(ctx, addWeights, func(context.Context, *Draft) error { cancel(); return nil }))
	assert.Empty(t, s.area)
	assert.Contains(t, s.files, s.pendingPath())
}

func TestApply_TheLaterFileOfAPathCounts(t *testing.T) {
	for want, order := range map[pending.OID][]operation{
		weights: {addEmpty, addWeights}, emptyOID: {addWeights, addEmpty},
	} {
		s := newStore()
		require.NoError(t, s.apply(t.Context(), order...))
		assert.True(t, want.Describes(s.published))
	}
}

func TestApply_SkipsOnlyACommitWithoutEffect(t *testing.T) {
	for name, c := range map[string]struct {
		change    func(*fakeStore, *Draft)
		publishes bool
	}{
		"the current parent": {func(_ *fakeStore, d *Draft) { d.Describe("", new("current")) }, false},
		"another parent":     {func(_ *fakeStore, d *Draft) { d.Describe("", new("other")) }, true},
		"a deletion":         {func(_ *fakeStore, d *Draft) { assert.NoError(t, d.Delete("g", "")) }, true},
		"damaged content":    {func(s *fakeStore, _ *Draft) { s.fails[s.currentPath()] = errRejected }, true},
		"no right to read":   {func(_ *fakeStore, d *Draft) { d.Readable = nil }, true},
	} {
		s := newStore()
		s.files[s.currentPath()] = rowOf(weights)
		change := func(_ context.Context, d *Draft) error { c.change(s, d); return nil }
		require.NoError(t, s.apply(t.Context(), addWeights, change), name)
		assert.Equal(t, c.publishes, weights.Describes(s.published), name)
		assert.Empty(t, s.area, name)
	}
}

func TestRepo_CopiesTagsToAnotherPathOnlyWithTheRightToSetThem(t *testing.T) {
	s := newStore()
	repo := s.repo
	source := File{Path: releases.StoredPath(repo.Current, directory+"a"), Row: &messages.FileRow{}}
	assert.True(t, repo.mayCopy(source, "b"))
	source.Row.Meta = map[string]string{model.MetaTags: "scan=clean"}
	assert.True(t, repo.mayCopy(source, "a"))
	assert.False(t, repo.mayCopy(source, "b"))
	repo.MayTag = true
	assert.True(t, repo.mayCopy(source, "b"))
}

func TestApply_FindsAnObjectThatAConcurrentCommitHasPublished(t *testing.T) {
	s, other := newStore(), &messages.Release{Directory: directory, Id: "other", Key: "other"}
	s.fails[s.pendingPath()] = model.Errorf(model.CodeNotFound, "copy", "freed")
	s.older, s.pages = []*messages.Release{other}, map[string]*messages.ListReply{
		"other":   {Next: "/2"},
		"other/2": {Files: []*messages.ListedFile{{Path: directory + "g", Row: rowOf(weights)}}},
	}
	stored := releases.StoredPath(other, directory+"g")
	s.files[stored] = rowOf(emptyOID)
	assert.ErrorContains(t, s.apply(t.Context(), addWeights), "not been uploaded", "the copy has another hash")
	s.files[stored], s.repo.Readable = rowOf(weights), nil
	assert.ErrorContains(t, s.apply(t.Context(), addWeights), "not been uploaded", "a hash grants no access")
	s.repo.Readable = readable
	require.NoError(t, s.apply(t.Context(), addWeights))
	assert.True(t, weights.Describes(s.published))
}

func TestEach_RetriesForALimitedTimeAfterTheFirstFailure(t *testing.T) {
	for code, want := range map[model.Code]time.Duration{model.CodeNoMaster: time.Minute, model.CodeCorrupt: 0} {
		synctest.Test(t, func(t *testing.T) {
			e, failsAt := env.Live{}, time.Now().Add(time.Hour)
			err := Each(t.Context(), e, time.Minute, []int{1}, func(ctx context.Context, _ *int) error {
				e.Sleep(ctx, time.Until(failsAt))
				return model.Errorf(code, "copy", "failed")
			})
			assert.Equal(t, code, model.CodeOf(err))
			assert.WithinDuration(t, failsAt.Add(want), time.Now(), maxPause)
		})
	}
}

func TestCreate_PublishesOnlyAFirstReleaseAndLeavesNoArea(t *testing.T) {
	fill := func(ctx context.Context, d *Draft) error { return d.AddFile(ctx, "first", []byte("1")) }
	for _, step := range []string{"STAGE", "put", "PUBLISH"} {
		s := newStore()
		s.fails[step] = errRejected
		require.ErrorIs(t, Create(t.Context(), s.repo.Releases, s.repo.Pending, "ann", fill), errRejected, step)
		assert.Empty(t, s.area, step)

		clear(s.fails)
		require.NoError(t, Create(t.Context(), s.repo.Releases, s.repo.Pending, "ann", fill))
		assert.Equal(t, new(""), s.command.IfCurrent)
		assert.Equal(t, "ann", s.command.Author)
		assert.Contains(t, s.files, s.command.From+"first")
	}
}

func TestApply_AnEmptyFileNeedsNoUpload(t *testing.T) {
	s := newStore()
	add := func(ctx context.Context, d *Draft) error { return d.AddReference(ctx, "f", emptyOID, nil) }
	require.NoError(t, s.apply(t.Context(), add))
	assert.True(t, emptyOID.Describes(s.published))
}

func TestApply_ReportsWhyAnUnchangedFileCannotBeStaged(t *testing.T) {
	for _, step := range []string{"stat", newStore().currentPath()} {
		s := newStore()
		s.files, s.fails[step] = map[string]*messages.FileRow{s.currentPath(): rowOf(weights)}, errRejected
		assert.ErrorIs(t, s.apply(t.Context(), addWeights), errRejected, step)
	}
}
