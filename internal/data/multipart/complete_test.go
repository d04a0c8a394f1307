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
	"tiercel/internal/data/multipart/multiparttest"
	"tiercel/messages"
)

// store has files by path. Its Compose refuses the first `races` commands, as if a part had been replaced.
type store struct {
	multiparttest.Uploads
	files    map[string]*messages.FileRow
	races    int
	puts     uint64
	requires bool // encryption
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

func (s *store) Put(_ context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	s.puts++
	return s.PutPart(req, &messages.FileRow{
		Version: s.puts, SizeBytes: uint64(req.Size), Encryption: messages.StoredEncryption(req.Encryption),
	})
}

func (s *store) Compose(_ context.Context, m *messages.ComposeFile) (*messages.CommandResult, error) {
	s.races--
	if s.races >= 0 {
		return nil, ErrReplaced
	}
	if s.requires && m.File.Encryption == nil {
		return nil, model.Errorf(model.CodeConflict, "compose", "no").
			With(model.DetailReason, model.ReasonEncryptionRequired)
	}
	if err := s.EndUpload("", m.Upload); err != nil {
		return nil, err
	}
	s.files[m.File.Path] = &messages.FileRow{Version: 9}
	s.files[m.File.Path].SetAttributes(m.File)
	return &messages.CommandResult{Version: 9}, nil
}

// begun returns an upload of S3 with two parts, and the completion that chooses the first.
func begun(races int) (*store, *Upload, Completion) {
	s := &store{races: races, files: map[string]*messages.FileRow{}}
	u, ctx := &Upload{Store: s, Bucket: "box", Name: "u"}, context.Background()
	file := &messages.FileAttributes{Tier: 3, ContentType: "a/b", Meta: map[string]string{"a": "b"}}
	_, _ = u.Begin(ctx, Target{File: file})
	_, _ = u.PutPart(ctx, PartName(1), &model.PutRequest{Size: 5})
	_, _ = u.PutPart(ctx, PartName(2), &model.PutRequest{Size: 7})
	return s, u, Completion{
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
		return stored, u.Abort(t.Context())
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

func TestComplete_AsksAgainForThePartsFromBeforeAnEncryptionRule(t *testing.T) {
	for _, stale := range []int32{1, 2} {
		s, u, c := begun(0)
		s.requires = true
		c.Choose = func(_ *messages.FileAttributes, stored Parts) (Parts, error) { return stored, nil }
		encrypted := &model.PutRequest{Size: 1, Encryption: model.Encryption{Mode: model.WithDefaultKey}}
		if stale == 2 {
			_, _ = u.PutPart(t.Context(), PartName(1), encrypted)
		}
		_, err := u.Complete(t.Context(), c)
		assert.Equal(t, stale, LostPart(err))
		_, _ = u.PutPart(t.Context(), PartName(stale), encrypted)
		row, err := u.Complete(t.Context(), c)
		require.NoError(t, err)
		assert.EqualValues(t, stale, row.SizeBytes, "only encrypted parts are left")
		assert.Equal(t, encrypted.Encryption, row.Encryption.Request())
	}
}
