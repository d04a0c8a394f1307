package pending

import (
	"context"
	"crypto/sha256"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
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
