package multipart

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// script answers all calls in turn, each with a reply or an error, and records the requests.
type script struct{ replies, requests []any }

func scripted(replies ...any) (*script, *Upload) {
	s := &script{replies: replies}
	return s, &Upload{Store: s, Name: "u"}
}

func next[R any](s *script, request any) (R, error) {
	reply, _ := s.replies[0].(R)
	err, _ := s.replies[0].(error)
	s.replies, s.requests = s.replies[1:], append(s.requests, request)
	return reply, err
}

func (s *script) Query(_ context.Context, m *messages.Query) (*messages.QueryReply, error) {
	return next[*messages.QueryReply](s, m)
}

func (s *script) Put(_ context.Context, m *model.PutRequest) (*messages.PutReply, error) {
	return next[*messages.PutReply](s, m)
}

func (s *script) List(_ context.Context, m *messages.List) (*messages.ListReply, error) {
	return next[*messages.ListReply](s, m)
}

func (s *script) ChangeMultipart(_ context.Context, m *messages.ChangeMultipart) (*messages.CommandResult, error) {
	return next[*messages.CommandResult](s, m)
}

func (s *script) Compose(_ context.Context, m *messages.ComposeFile) (*messages.CommandResult, error) {
	return next[*messages.CommandResult](s, m)
}

func listedUpload(name string) *messages.QueryReply {
	return &messages.QueryReply{Uploads: &messages.UploadsPage{Uploads: []*messages.ListedUpload{
		{Ref: &messages.MultipartRef{Name: name}, Row: &messages.MultipartRow{File: &messages.FileRow{Version: 7}}},
	}}}
}

func numbered(count int32) (parts Parts) {
	for n := range count {
		parts = append(parts, &messages.ListedFile{Path: PartName(n + 1), Row: &messages.FileRow{Version: 5}})
	}
	return parts
}

func rejection(reason string) *model.Error {
	return model.Errorf(model.CodeConflict, "change", "rejected").With(model.DetailReason, reason)
}

func TestBegin_JoinsTheUploadOfAFasterRequest(t *testing.T) {
	_, u := scripted(&messages.QueryReply{}, model.Errorf(model.CodePreconditionFailed, "", ""), listedUpload("u"))
	created, err := u.Begin(t.Context(), Target{})
	require.NoError(t, err)
	assert.False(t, created)
	assert.EqualValues(t, 7, u.Ref("").Id)
}

func TestFind_AcceptsOnlyItsOwnUpload(t *testing.T) {
	_, u := scripted(listedUpload("u"), listedUpload("u2"), assert.AnError, listedUpload("u"))
	for _, want := range []error{nil, ErrNoUpload, assert.AnError} {
		assert.Equal(t, want, u.Find(t.Context()))
	}
	u.Owns = func(*messages.MultipartRow) bool { return false }
	assert.Equal(t, ErrNoUpload, u.Find(t.Context()))
}

func TestUpload_DoesNotAffectALaterOneOfItsName(t *testing.T) {
	_, u, _ := begun(0)
	require.NoError(t, u.Abort(t.Context()))
	later := *u
	_, err := later.Begin(t.Context(), Target{File: &messages.FileAttributes{}})
	require.NoError(t, err)
	_, err = u.PutPart(t.Context(), PartName(1), &model.PutRequest{})
	assert.Equal(t, ErrNoUpload, err)
	assert.Equal(t, ErrNoUpload, u.Abort(t.Context()))
}

func TestPutPart_HasTheTierAndTheEncryptionOfItsUpload(t *testing.T) {
	u, part := &Upload{Store: &store{}}, &model.PutRequest{}
	file := &model.PutRequest{Path: "/f", Tier: 2, Placed: 3, Encryption: model.Encryption{Mode: model.WithDefaultKey}}
	_, err := u.Begin(t.Context(), Target{File: Attributes(file)})
	require.NoError(t, err)
	_, err = u.PutPart(t.Context(), PartName(1), part)
	require.NoError(t, err)
	assert.Equal(t, []any{file.Path, file.Tier, file.Tier, file.Encryption},
		[]any{part.FinalPath, part.Tier, part.Placed, part.Encryption})
}

func TestParts_ReadsPagesUpToItsLimit(t *testing.T) {
	all := numbered(3)
	page := func(parts Parts) any {
		return &messages.QueryReply{Parts: &messages.PartsPage{Parts: parts, Next: parts[len(parts)-1].Path}}
	}
	s, u := scripted(page(all[:2]), page(all[2:]), page(all), rejection(model.ReasonNoMultipart))
	parts, more, err := u.Parts(t.Context(), "", 3)
	require.NoError(t, err)
	second := s.requests[1].(*messages.Query).GetParts()
	assert.Equal(t, []any{all, true, PartName(2), uint32(1)}, []any{parts, more, second.After, second.Limit})
	_, _, err = u.Parts(t.Context(), "", AllParts)
	assert.Equal(t, ErrNoUpload, err)
}

func TestRemove_SplitsManyPartsIntoCommands(t *testing.T) {
	s, u := scripted(nil, assert.AnError)
	assert.Equal(t, assert.AnError, u.Remove(t.Context(), numbered(model.MaxRemovedParts+1)))
	assert.Len(t, s.requests[0].(*messages.ChangeMultipart).Parts, model.MaxRemovedParts)
}

func TestJoin_RemovesOnlyTheLostVersionOfAPart(t *testing.T) {
	s, u := scripted(rejection("upload_lost").With("part", PartName(2)), nil)
	_, err := u.Join(t.Context(), &messages.FileAttributes{}, numbered(3))
	assert.EqualValues(t, 2, LostPart(err))
	removed := s.requests[1].(*messages.ChangeMultipart).Parts
	assert.Equal(t, []*messages.ComposePart{{Name: PartName(2), Version: 5}}, removed)
}

func TestJoin_AssemblesInStepsUnlessAnotherRequestInterferes(t *testing.T) {
	large := rejection(model.ReasonNotAssembled)
	more, last := &messages.CommandResult{Version: 1, Id: 1}, &messages.CommandResult{Version: 1}
	for name, c := range map[string]struct {
		replies []any
		want    error
	}{
		"undisturbed":          {[]any{large, more, more, last, last}, nil},
		"restarted":            {[]any{large, more, &messages.CommandResult{Version: 2, Id: 1}}, ErrReplaced},
		"restarted at the end": {[]any{large, last, large}, ErrReplaced},
		"aborted":              {[]any{large, rejection(model.ReasonNoMultipart)}, ErrNoUpload},
	} {
		s, u := scripted(c.replies...)
		_, err := u.Join(t.Context(), &messages.FileAttributes{}, numbered(1))
		assert.Equal(t, c.want, err, name)
		assert.Empty(t, s.replies, name)
	}
}

func TestComplete_ARepeatReturnsTheOriginalVersionOrTheErrorOfItsLookup(t *testing.T) {
	version := func(path string, n uint64, id string) *messages.ListedFile {
		row := &messages.FileRow{Version: n, Meta: map[string]string{MetaUpload: id}}
		return &messages.ListedFile{Path: path, Row: row}
	}
	versions := &messages.ListReply{
		Files: Parts{version("/f", 4, "u"), version("/f", 3, "u"), version("/f", 2, ""), version("/f2", 1, "u")},
	}
	_, u := scripted(ErrNoUpload, versions, ErrNoUpload, assert.AnError, ErrNoUpload, versions)
	c := Completion{Path: "/f", ID: "u", Verify: func(*messages.ListedFile) error { return nil }}
	row, err := u.Complete(t.Context(), c)
	require.NoError(t, err)
	assert.EqualValues(t, 3, row.Version)
	_, err = u.Complete(t.Context(), c)
	assert.Equal(t, assert.AnError, err)
	c.ID = ""
	_, err = u.Complete(t.Context(), c)
	assert.Equal(t, ErrNoUpload, err)
}
