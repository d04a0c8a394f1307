package multipart

import (
	"context"
	"crypto/md5"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// tens are the extents of a file, with ten bytes each.
type tens int

func (n tens) extents() []*messages.Extent {
	return slices.Repeat([]*messages.Extent{{BodyBytes: 10}}, int(n))
}

func (n tens) ShareableExtents(
	context.Context, *model.PutRequest, *messages.FileRow, uint64,
) ([]*messages.Extent, uint64) {
	return n.extents(), 0
}

func TestPlanPieces_SharesTheWholeExtentsOfARange(t *testing.T) {
	for name, c := range map[string]struct {
		known           tens
		start, from, to uint64
		want            []piece
	}{
		"aligned":                {5, 0, 10, 40, []piece{{10, 30, 3}}},
		"cut at both ends":       {5, 0, 9, 41, []piece{{9, 1, 0}, {10, 30, 3}, {40, 1, 0}}},
		"across one boundary":    {5, 0, 11, 29, nil},
		"within an extent":       {5, 0, 11, 19, nil},
		"far into the file":      {2, 100, 105, 120, []piece{{105, 5, 0}, {110, 10, 1}}},
		"beyond the known ones":  {2, 0, 0, 50, []piece{{0, 20, 2}, {20, 30, 0}}},
		"too many for a command": {65, 0, 0, 650, []piece{{0, 640, 64}, {640, 10, 1}}},
	} {
		assert.Equal(t, c.want, planPieces(c.known.extents(), c.start, c.from, c.to), name)
	}

	const many = 2 * model.MaxRemovedParts * model.MaxSharedExtents
	pieces := planPieces(tens(many).extents(), 0, 1, 10*many)
	assert.LessOrEqual(t, len(pieces), model.MaxRemovedParts)
	last := pieces[len(pieces)-1]
	assert.Equal(t, piece{last.from, 10*many - last.from, 0}, last)
}

// copyAll copies a file of two extents, whose content a request has.
func copyAll(t *testing.T, u *Upload, req *model.PutRequest) (*messages.FileRow, error) {
	u.Row = &messages.MultipartRow{File: &messages.FileRow{}}
	req.Size = 20
	req.CopyOf = &model.Source{Path: "/source"}
	source := Source{Sharer: tens(2), Row: &messages.FileRow{Version: 7, SizeBytes: 20, Crc32C: 99}, Unique: "x"}
	return u.CopyPart(t.Context(), PartName(1), req, source)
}

func TestCopyPart_ReadsAWholeFileOnlyForNewDigests(t *testing.T) {
	text := strings.Repeat("x", 20)
	stored := &messages.CommandResult{Version: 8}
	s, u := scripted(stored, stored)
	body := strings.NewReader(text)
	row, err := copyAll(t, u, &model.PutRequest{Body: body, Digests: model.Digests{MD5: []byte("known")}})
	require.NoError(t, err)
	assert.Equal(t, []any{20, "known", uint32(99)}, []any{body.Len(), string(row.Digests.Md5), row.Crc32C})
	shared := s.requests[0].(*messages.ChangeMultipart).Shared
	assert.EqualValues(t, 7, shared.SourceVersion)
	assert.Less(t, shared.Name, PartName(0))

	_, u = scripted(stored, stored)
	digest := md5.New()
	row, err = copyAll(t, u, &model.PutRequest{
		Body: body, Digest: digest, Late: func() model.Digests { return model.Digests{MD5: digest.Sum(nil)} },
	})
	require.NoError(t, err)
	want := md5.Sum([]byte(text))
	assert.Equal(t, []any{want[:], crc32.Checksum([]byte(text), castagnoli)}, []any{row.Digests.Md5, row.Crc32C})
}

func TestCopyPart_RemovesItsPiecesIfTheyCannotBeJoined(t *testing.T) {
	piece := piecePrefix + "x-" + PartName(0)
	s, u := scripted(&messages.CommandResult{Version: 8}, assert.AnError, nil)
	_, err := copyAll(t, u, &model.PutRequest{})
	assert.Equal(t, assert.AnError, err)
	assert.Equal(t, []*messages.ComposePart{{Name: piece, Version: 8}}, s.requests[2].(*messages.ChangeMultipart).Parts)

	_, u = scripted(&messages.CommandResult{Version: 8}, rejection("upload_lost").With("part", piece), nil, nil)
	_, err = copyAll(t, u, &model.PutRequest{})
	assert.Equal(t, ErrReplaced, err, "the caller starts again")
}

func TestFindWithParts_TakesOneLookupUnlessTheCatalogIsOlder(t *testing.T) {
	all := numbered(2)
	row := &messages.MultipartRow{File: &messages.FileRow{Version: 4}}
	page := func(p *messages.PartsPage) any { return &messages.QueryReply{Parts: p} }
	for name, replies := range map[string][]any{
		"one page": {page(&messages.PartsPage{Parts: all, Upload: row})},
		"two pages": {
			page(&messages.PartsPage{Parts: all[:1], Next: all[0].Path, Upload: row}),
			page(&messages.PartsPage{Parts: all[1:]}),
		},
		"an older catalog": {
			page(&messages.PartsPage{Parts: all[:1]}),
			&messages.QueryReply{Uploads: &messages.UploadsPage{
				Uploads: []*messages.ListedUpload{{Ref: &messages.MultipartRef{Name: "u"}, Row: row}},
			}},
			page(&messages.PartsPage{Parts: all}),
		},
	} {
		s, u := scripted(replies...)
		u.Name = "u"
		parts, err := u.findWithParts(t.Context())
		require.NoError(t, err, name)
		assert.Equal(t, []any{all, row}, []any{parts, u.Row}, name)
		assert.Empty(t, s.replies, name)
	}

	_, u := scripted(page(&messages.PartsPage{Parts: all, Upload: row}))
	u.Owns = func(*messages.MultipartRow) bool { return false }
	_, err := u.findWithParts(t.Context())
	assert.Equal(t, ErrNoUpload, err)
}
