package multipart

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// store has files by path. Its Compose refuses the first `races` commands, as if a part had been replaced.
type store struct {
	Store
	files map[string]*messages.FileRow
	races int
}

func (s *store) List(_ context.Context, req *messages.List) (*messages.ListReply, error) {
	page := &messages.ListReply{}
	for _, path := range slices.Sorted(maps.Keys(s.files)) {
		if strings.HasPrefix(path, req.Prefix) && path > req.After {
			page.Files = append(page.Files, &messages.ListedFile{Path: path, Row: s.files[path]})
		}
	}
	return page, nil
}

func (s *store) Delete(_ context.Context, _, path string, _ *messages.Conditions) (*messages.CommandResult, error) {
	delete(s.files, path)
	return &messages.CommandResult{}, nil
}

// isGone reports whether a write needs a source that does not exist.
func (s *store) isGone(source string) bool { return source != "" && s.files[source] == nil }

func (s *store) Put(_ context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	if s.isGone(req.Source) {
		return nil, ErrReplaced
	}
	s.files[req.Path] = &messages.FileRow{Version: 8}
	return &messages.PutReply{Row: s.files[req.Path]}, nil
}

func (s *store) Compose(_ context.Context, m *messages.ComposeFile) (*messages.CommandResult, error) {
	if s.races--; s.races >= 0 || s.isGone(m.File.Conditions.Source) {
		return nil, ErrReplaced
	}
	s.files[m.File.Path] = &messages.FileRow{Version: 9}
	s.files[m.File.Path].SetAttributes(m.File)
	return &messages.CommandResult{Version: 9}, nil
}

// begun returns an upload of S3 with two parts, and the completion that chooses the first.
func begun(races int) (*store, *Upload, Completion) {
	record := map[string]string{"a": "b", model.MetaBucket: "box", model.MetaKey: "f", MetaTier: "3", MetaAsked: "0"}
	s := &store{races: races, files: map[string]*messages.FileRow{
		model.UploadsDir + "u":     {Version: 1, Tier: 1, ContentType: "a/b", Meta: record},
		model.PartsDir + "u/00001": {Version: 2, SizeBytes: 5},
		model.PartsDir + "u/00002": {Version: 3, SizeBytes: 7},
	}}
	return s, &Upload{Store: s, Name: "u", Go: func(f func()) func() { return f }}, Completion{
		Path: "/box/f", ID: "u", Verify: func(*messages.ListedFile) error { return nil },
		Choose: func(_ *messages.FileAttributes, stored Parts) (Parts, error) {
			return stored[:1], nil
		},
	}
}

func TestComplete_GivesTheFileTheAttributesOfTheRecordAndLeavesNothingElse(t *testing.T) {
	s, u, c := begun(0)
	row, err := u.Complete(t.Context(), c)
	require.NoError(t, err)
	assert.Equal(t, map[string]string{"a": "b", MetaUpload: "u"}, row.Meta)
	assert.Equal(t, []any{"a/b", uint32(3), uint32(0), uint64(5)},
		[]any{row.ContentType, row.Tier, row.TierAsked, row.SizeBytes})
	assert.Len(t, s.files, 1)
}

func TestComplete_StartsAgainAFewTimesIfAPartIsReplaced(t *testing.T) {
	for races, want := range map[int]error{completeTries - 1: nil, completeTries: ErrReplaced} {
		_, u, c := begun(races)
		_, err := u.Complete(t.Context(), c)
		assert.Equal(t, want, err, "after %d races", races)
	}
}

func TestComplete_RecognisesOnlyItsOwnRepeat(t *testing.T) {
	_, u, c := begun(0)
	for range 2 {
		row, err := u.Complete(t.Context(), c)
		require.NoError(t, err)
		assert.EqualValues(t, 9, row.Version)
	}
	otherUpload, otherParts := c, c
	otherUpload.ID, otherParts.Verify = "v", func(*messages.ListedFile) error { return ErrNoUpload }
	for _, c := range []Completion{otherUpload, otherParts} {
		_, err := u.Complete(t.Context(), c)
		assert.Equal(t, ErrNoUpload, err)
	}
}

func TestComplete_FailsIfAnAbortComesFirst(t *testing.T) {
	s, u, c := begun(0)
	c.Choose = func(_ *messages.FileAttributes, stored Parts) (Parts, error) {
		delete(s.files, u.recordPath()) // the abort has not removed the parts yet
		return stored, nil
	}
	_, err := u.Complete(t.Context(), c)
	assert.Equal(t, ErrNoUpload, err)
	assert.NotContains(t, s.files, c.Path)
}

func TestPutPart_StoresNothingAfterAnAbort(t *testing.T) {
	s, u, _ := begun(0)
	require.NoError(t, u.Find(t.Context()))
	require.NoError(t, u.Abort(t.Context()))
	_, err := u.PutPart(t.Context(), PartName(3), &model.PutRequest{})
	assert.Equal(t, ErrNoUpload, err)
	assert.Empty(t, s.files)
}
