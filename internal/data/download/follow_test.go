package download

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const content = "0123456789ab"

// rowIn returns a row whose extents have these sizes. The offset of an extent is that of its content.
func rowIn(volume uint64, sizes ...uint64) *messages.FileRow {
	row := &messages.FileRow{Version: 1}
	for _, size := range sizes {
		row.Extents = append(row.Extents, &messages.Extent{Volume: volume, Offset: row.SizeBytes, BodyBytes: size})
		row.SizeBytes += size
	}
	return row
}

// movingGateway drops volume 1 after its first extent was read.
type movingGateway struct {
	Gateway
	moved *messages.FileRow
}

func (g movingGateway) StatVersion(context.Context, string, string, uint64, bool) (*messages.StatReply, error) {
	return &messages.StatReply{Row: g.moved}, nil
}

func (movingGateway) ReadExtent(_ context.Context, e *messages.Extent, from, to uint64, dst []byte) ([]byte, error) {
	if e.Volume == 1 && e.Offset > 0 {
		return dst, model.Errorf(model.CodeNotFound, "read", "the volume was dropped")
	}
	return append(dst, content[e.Offset+from:e.Offset+to]...), nil
}

// A change of tier stores the content again, in parts whose sizes depend on the load.
func TestRead_FollowsContentIntoExtentsOfOtherSizes(t *testing.T) {
	for _, sizes := range [][]uint64{{2, 2, 8}, {8, 4}, {12}} {
		f := &Source{Gateway: movingGateway{moved: rowIn(2, sizes...)}, Row: rowIn(1, 4, 4, 4)}
		got, err := f.ReadAll(t.Context(), nil)
		require.NoError(t, err)
		assert.Equal(t, content, string(got), "extents of %v bytes", sizes)
	}
}

// failingGateway cannot read all of volume 1, and counts the pins of each volume.
type failingGateway struct {
	Gateway
	code   model.Code
	moved  *messages.FileRow
	pins   [3]countedPin
	pinErr error

	renamed  *messages.ListedFile
	queryErr error
}

type countedPin struct{ held, renewals int }

func (p *countedPin) Renew(context.Context)                  { p.renewals++ }
func (p *countedPin) Release(context.Context, time.Duration) { p.held-- }

func (g *failingGateway) Pin(
	_ context.Context, _ messages.PinKind, _, _ string, extents []*messages.Extent,
) (model.Pin, error) {
	if g.pinErr != nil {
		return nil, g.pinErr
	}
	pin := &g.pins[extents[0].Volume]
	pin.held++
	return pin, nil
}

func (g *failingGateway) StatVersion(context.Context, string, string, uint64, bool) (*messages.StatReply, error) {
	return &messages.StatReply{Row: g.moved}, nil
}

func (g *failingGateway) Query(context.Context, *messages.Query) (*messages.QueryReply, error) {
	return &messages.QueryReply{Renamed: g.renamed}, g.queryErr
}

func (*failingGateway) Extents(context.Context, string, string, *messages.FileRow) ([]*messages.Extent, error) {
	return nil, model.Errorf(model.CodeNotFound, "extents", "the manifest was replaced")
}

// OpenExtents fails in the middle of the second extent.
func (g *failingGateway) OpenExtents(_ context.Context, extents []*messages.Extent, from, to uint64) io.ReadCloser {
	if extents[0].Volume != 1 {
		return io.NopCloser(strings.NewReader(content[from:to]))
	}
	failure := iotest.ErrReader(model.Errorf(g.code, "read", "failed"))
	return io.NopCloser(io.MultiReader(strings.NewReader(content[from:6]), failure))
}

func movedTo(row *messages.FileRow, code model.Code) *failingGateway {
	return &failingGateway{code: code, moved: row}
}

func TestRead_AStreamAndItsPinFollowTheContent(t *testing.T) {
	for _, code := range []model.Code{model.CodeNotFound, model.CodeUnavailable, model.CodeCorrupt} {
		g := movedTo(rowIn(2, 8, 4), code)
		f := &Source{Gateway: g, Row: rowIn(1, 4, 4, 4), Stream: t.Context()}
		for range 2 { // a later range may begin before an earlier one
			got, err := f.ReadAll(t.Context(), nil)
			require.NoError(t, err, code)
			assert.Equal(t, content, string(got))
		}
		assert.Equal(t, []int{0, 1}, []int{g.pins[1].held, g.pins[2].held})
		assert.Positive(t, g.pins[2].renewals)
		f.Close(t.Context())
		assert.Zero(t, g.pins[2].held)
	}
}

func TestRead_SaysWhyItCannotFollow(t *testing.T) {
	replaced, short := rowIn(2, 12), rowIn(2, 8)
	replaced.Version, short.SizeBytes = 2, 12
	for _, c := range []struct {
		row  *messages.FileRow
		code model.Code
		want string
	}{
		{replaced, model.CodeNotFound, ErrVersionGone.Error()},
		{replaced, model.CodeCorrupt, "failed"},
		{short, model.CodeNotFound, "hold 8 bytes"},
		{rowIn(1, 4, 4, 4), model.CodeNotFound, "is being moved"},
		{&messages.FileRow{Version: 1, Manifest: 1}, model.CodeNotFound, "is being moved"},
	} {
		f := &Source{Gateway: movedTo(c.row, c.code), Row: rowIn(1, 4, 4, 4), Stream: t.Context()}
		got, err := f.ReadAll(t.Context(), nil)
		assert.ErrorContains(t, err, c.want)
		assert.NotEqual(t, model.CodeNotFound, model.CodeOf(err), "a client would take the file for deleted")
		assert.Equal(t, content[:4], string(got))
	}
}

func TestRead_FollowsARenameButKeepsItsVersion(t *testing.T) {
	g := movedTo(&messages.FileRow{Version: 3}, model.CodeNotFound)
	g.renamed, g.queryErr = &messages.ListedFile{Path: "/new", Row: rowIn(2, 12)}, assert.AnError
	g.renamed.Row.Version = 2
	f := &Source{Gateway: g, Path: "/old", Row: rowIn(1, 4, 4, 4), Stream: t.Context()}
	_, err := f.ReadAll(t.Context(), nil)
	require.ErrorIs(t, err, g.queryErr, "a failed lookup does not mean that the file is gone")
	g.queryErr, g.renamed.Row.Manifest = nil, 1
	_, err = f.ReadAll(t.Context(), nil)
	require.ErrorContains(t, err, "/old was renamed")
	g.renamed.Row.Manifest = 0
	got, err := f.ReadAll(t.Context(), nil)
	require.NoError(t, err)
	assert.Equal(t, content, string(got))
	assert.EqualValues(t, 1, f.Row.Version)
}

func TestRead_KeepsItsPinIfItGetsNoNewOne(t *testing.T) {
	g := movedTo(rowIn(2, 12), model.CodeNotFound)
	f := &Source{Gateway: g, Row: rowIn(1, 4, 4, 4), Stream: t.Context()}
	_, err := f.Read(t.Context(), 0, 12, 4, nil)
	require.NoError(t, err)
	g.pinErr = assert.AnError
	_, err = f.Read(t.Context(), 4, 12, 4, nil)
	assert.ErrorIs(t, err, g.pinErr)
	assert.Equal(t, 1, g.pins[1].held)
}

func TestResolve_FollowsAReplacedManifest(t *testing.T) {
	f := &Source{Gateway: movedTo(rowIn(2, 8, 4), ""), Row: &messages.FileRow{Version: 1, Manifest: 1, SizeBytes: 12}}
	require.NoError(t, f.Resolve(t.Context(), 0, 12))
	assert.Len(t, f.extents, 2)
}

// rangeGateway serves only ranges of manifests. Manifest n has extents of n bytes in volume n.
type rangeGateway struct {
	movingGateway
	extents int // that it has returned
}

func (g *rangeGateway) ManifestRange(
	_ context.Context, _, _ string, row *messages.FileRow, from, to uint64,
) (*messages.ReadManifestReply, error) {
	n := row.Manifest
	extents := rowIn(n, slices.Repeat([]uint64{n}, len(content))...).Extents[from/n : (to+n-1)/n]
	g.extents += len(extents)
	return &messages.ReadManifestReply{Extents: extents, Start: extents[0].Offset}, nil
}

func TestRead_LooksUpOnlyItsRangeEvenIfThatMoves(t *testing.T) {
	g := &rangeGateway{}
	g.moved = &messages.FileRow{Version: 1, Manifest: 3, SizeBytes: 12}
	f := &Source{Gateway: g, Row: &messages.FileRow{Version: 1, Manifest: 1, SizeBytes: 12}}
	for _, c := range []struct{ from, to, extents int }{{7, 9, 2 + 1}, {6, 8, 0}, {1, 3, 1}, {11, 12, 1}} {
		g.extents = 0
		got, err := f.Read(t.Context(), int64(c.from), int64(c.to), 100, nil)
		require.NoError(t, err)
		assert.Equal(t, content[c.from:c.to], string(got))
		assert.Equal(t, c.extents, g.extents, "%+v", c)
	}
}
