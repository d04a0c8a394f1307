package pending

import (
	"context"
	"crypto/sha256"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

func TestObjects_ShareNoUploadBetweenPrincipalsOrLayouts(t *testing.T) {
	names := map[string]bool{}
	for _, who := range []*model.Principal{{}, {Name: "a"}, {Tenant: "a"}, {Name: "a", ID: 2}} {
		for _, l := range []Layout{{}, {ID: OID{1}}, {SizeBytes: 64}, {PartBytes: 64}} {
			names[Of(nil, nil, "", "/m/", who).upload(l).Name] = true
		}
	}
	assert.Len(t, names, 16)
}

var errEnded = model.Errorf(model.CodeConflict, "put", "ended").With(model.DetailReason, model.ReasonStagingEnded)

// endingArea has an area that a concurrent commit ends during each transfer.
type endingArea struct {
	Store
	open     bool
	stageErr error
	listed   *messages.ListedFile
}

func (s *endingArea) Query(context.Context, *messages.Query) (*messages.QueryReply, error) {
	if !s.open {
		return &messages.QueryReply{}, nil
	}
	return &messages.QueryReply{Stagings: &messages.StagingsPage{Areas: []string{"area"}}}, nil
}

func (s *endingArea) ChangeRelease(context.Context, *messages.ChangeRelease) (*messages.CommandResult, error) {
	s.open = s.stageErr == nil
	return &messages.CommandResult{}, s.stageErr
}

func (s *endingArea) Put(_ context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	s.open = false
	req.Late()
	if !s.open {
		return nil, errEnded
	}
	return &messages.PutReply{Row: &messages.FileRow{}}, nil
}

func (s *endingArea) List(context.Context, *messages.List) (*messages.ListReply, error) {
	return &messages.ListReply{Files: []*messages.ListedFile{s.listed}}, nil
}

func TestPut_ReopensItsAreaOrInvitesARetry(t *testing.T) {
	for s, want := range map[*endingArea]model.Code{
		{}: "", {stageErr: errEnded}: model.CodeUnavailable, {open: true, stageErr: errEnded}: model.CodeUnavailable,
	} {
		err := Of(s, nil, "", "/m/", &model.Principal{}).Put(t.Context(), OID{}, 0, nil)
		assert.Equal(t, want, model.CodeOf(err), s)
	}
}

func TestFind_AcceptsOnlyAVerifiedFileAtTheExactPath(t *testing.T) {
	id := OID{1}
	verified := &messages.FileRow{Digests: &messages.Digests{Sha256: id[:]}}
	for listed, want := range map[*messages.ListedFile]bool{
		{Path: id.String(), Row: verified}:            true,
		{Path: id.String() + "0", Row: verified}:      false,
		{Path: id.String(), Row: &messages.FileRow{}}: false,
	} {
		row, err := Objects{Store: &endingArea{listed: listed}}.Find(t.Context(), id)
		require.NoError(t, err)
		assert.Equal(t, want, row != nil, listed)
	}
}

// rejecting is a gateway that stores no part.
type rejecting struct {
	withContent
	err error
}

func (g *rejecting) Put(context.Context, *model.PutRequest) (*messages.PutReply, error) {
	return nil, g.err
}

func TestPutPart_KeepsTheOtherPartsForARetry(t *testing.T) {
	for _, cause := range []error{multipart.ErrNoUpload, errEnded, model.Errorf(model.CodeUnavailable, "put", "away")} {
		g := &rejecting{err: cause}
		err := Objects{Store: g}.PutPart(t.Context(), Layout{SizeBytes: 128, PartBytes: 64}, 2, nil)
		assert.Equal(t, model.CodeUnavailable, model.CodeOf(err))
		assert.False(t, g.aborted)
	}
}

func TestComplete_HashesAPartThatExceedsItsBuffer(t *testing.T) {
	const partBytes = CompleteBytes + 64
	content := strings.Repeat("weights", partBytes/3)[:2*partBytes]
	o, l := Objects{Store: &withContent{}}, Layout{sha256.Sum256([]byte(content)), 2 * partBytes, partBytes}
	require.NoError(t, o.PutPart(t.Context(), l, 2, strings.NewReader(content[partBytes:])))
	require.NoError(t, o.PutPart(t.Context(), l, 1, strings.NewReader(content[:partBytes])))
	assert.NoError(t, o.Complete(t.Context(), l))
}
