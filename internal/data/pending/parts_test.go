package pending

import (
	"context"
	"crypto/sha256"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/internal/data/multipart"
	"tiercel/messages"
)

// rowsOnly is a gateway with one upload. It keeps the rows of parts, but not their content.
type rowsOnly struct {
	Store
	parts []*messages.ListedFile
}

func (g *rowsOnly) Query(_ context.Context, q *messages.Query) (*messages.QueryReply, error) {
	if m := q.GetUploads(); m != nil {
		u := &messages.ListedUpload{
			Ref: &messages.MultipartRef{Name: m.NamePrefix},
			Row: &messages.MultipartRow{File: &messages.FileRow{Version: 1}},
		}
		return &messages.QueryReply{Uploads: &messages.UploadsPage{Uploads: []*messages.ListedUpload{u}}}, nil
	}
	page := &messages.PartsPage{}
	for _, p := range g.parts {
		if p.Path > q.GetParts().GetAfter() {
			page.Parts = append(page.Parts, p)
		}
	}
	return &messages.QueryReply{Parts: page}, nil
}

func (g *rowsOnly) Put(_ context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	n, err := io.Copy(req.Digest, req.Body)
	row := &messages.FileRow{SizeBytes: uint64(n), Meta: req.Meta, Digests: messages.DigestsOf(req.Late())}
	g.parts = append(g.parts, &messages.ListedFile{Path: req.Part.Name, Row: row})
	return &messages.PutReply{Row: row}, err
}

func (*rowsOnly) Compose(context.Context, *messages.ComposeFile) (*messages.CommandResult, error) {
	return &messages.CommandResult{}, nil
}

func TestComplete_DoesNotReadPartsThatArrivedInOrder(t *testing.T) {
	for _, size := range []int64{129, 384, 400} {
		content := strings.Repeat("weights", 60)[:size]
		o, l := Objects{Store: &rowsOnly{}}, Layout{sha256.Sum256([]byte(content)), size, 128}
		for i := range l.Parts() {
			require.NoError(t, o.PutPart(t.Context(), l, i+1, strings.NewReader(content[128*i:][:l.SizeOf(i+1)])))
		}
		require.NoError(t, o.Complete(t.Context(), l))
	}
}

func (*rowsOnly) PartExtents(
	context.Context, string, *messages.MultipartRef, *messages.FileRow,
) ([]*messages.Extent, error) {
	return nil, nil
}

func TestHashParts_ReportsMissingExtentsAsDamage(t *testing.T) {
	o, l := Objects{Store: &rowsOnly{}}, Layout{SizeBytes: 128, PartBytes: 128}
	u := o.upload(l)
	require.NoError(t, u.Find(t.Context()))
	_, err := o.hashParts(t.Context(), u, l, []*messages.ListedFile{{Row: &messages.FileRow{SizeBytes: 128}}})
	require.Equal(t, model.CodeCorrupt, model.CodeOf(err), "a wrong hash would blame the client")
}

// withContent is a gateway that also keeps the content of parts. A part replaces that of the same name.
type withContent struct {
	rowsOnly
	volumes [][]byte
	readErr error
	aborted bool
}

func (g *withContent) Put(_ context.Context, req *model.PutRequest) (*messages.PutReply, error) {
	content, err := io.ReadAll(req.Body)
	extent := &messages.Extent{Volume: uint64(len(g.volumes)), BodyBytes: uint64(len(content))}
	row := &messages.FileRow{SizeBytes: extent.BodyBytes, Meta: req.Meta, Extents: []*messages.Extent{extent}}
	if req.Digest != nil {
		req.Digest.Write(content)
		row.Digests = messages.DigestsOf(req.Late())
	}
	g.parts = slices.DeleteFunc(g.parts, func(p *messages.ListedFile) bool { return p.Path == req.Part.Name })
	g.parts = append(g.parts, &messages.ListedFile{Path: req.Part.Name, Row: row})
	slices.SortFunc(g.parts, func(a, b *messages.ListedFile) int { return strings.Compare(a.Path, b.Path) })
	g.volumes = append(g.volumes, content)
	return &messages.PutReply{Row: row}, err
}

func (*withContent) PartExtents(
	_ context.Context, _ string, _ *messages.MultipartRef, row *messages.FileRow,
) ([]*messages.Extent, error) {
	return row.Extents, nil
}

func (g *withContent) ReadExtent(_ context.Context, e *messages.Extent, from, to uint64, dst []byte) ([]byte, error) {
	return append(dst, g.volumes[e.Volume][from:to]...), g.readErr
}

func (g *withContent) ChangeMultipart(_ context.Context, m *messages.ChangeMultipart) (*messages.CommandResult, error) {
	g.aborted = m.Action == messages.ChangeMultipart_ABORT
	return &messages.CommandResult{}, nil
}

func TestComplete_VerifiesTheStoredPartsAndDiscardsOnlyWrongOnes(t *testing.T) {
	content := strings.Repeat("weights", 25)
	for _, c := range []struct {
		sent    []int64 // a negative number is a part with wrong content
		readErr error
		want    model.Code
	}{
		{sent: []int64{3, 2, 1}},
		{sent: []int64{1, 3, 2}},
		{sent: []int64{-1, 2, 3, 1}},
		{sent: []int64{1, 2, 3, -1}, want: model.CodeInvalidArgument},
		{sent: []int64{1, 2, 3, -2}, want: model.CodeInvalidArgument},
		{sent: []int64{1, 3}, want: model.CodeConflict},
		{[]int64{2, 1, 3}, model.Errorf(model.CodeUnavailable, "read", "offline"), model.CodeUnavailable},
		{[]int64{2, 1, 3}, model.Errorf(model.CodeNotFound, "read", "moved"), model.CodeOf(multipart.ErrReplaced)},
	} {
		g := &withContent{readErr: c.readErr}
		o, l := Objects{Store: g}, Layout{sha256.Sum256([]byte(content)), int64(len(content)), 64}
		for _, part := range c.sent {
			body := content
			if part < 0 {
				part, body = -part, strings.ToUpper(content)
			}
			require.NoError(t, o.PutPart(t.Context(), l, part, strings.NewReader(body[64*(part-1):][:l.SizeOf(part)])))
		}
		assert.Equal(t, c.want, model.CodeOf(o.Complete(t.Context(), l)), c)
		assert.Equal(t, c.readErr == nil && c.want == model.CodeInvalidArgument, g.aborted, c)
	}
}

func TestParseLayout_RejectsWhatTheServerNeverOffers(t *testing.T) {
	for sizes, valid := range map[[2]int64]bool{
		{0, 64}: true, {64 * model.MaxComposeParts, 64}: true, {64*model.MaxComposeParts + 1, 64}: false,
		{-1, 64}: false, {1, 0}: false, {1, -64}: false, {200, 100}: false, {model.MaxContentBytes + 1, 1 << 50}: false,
	} {
		_, err := ParseLayout(Layout{SizeBytes: sizes[0], PartBytes: sizes[1]}.String())
		assert.Equal(t, valid, err == nil, sizes)
	}
}
