package download

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// countingGateway is a failingGateway that counts its readers, and whose first lookups or pins fail.
type countingGateway struct {
	*failingGateway
	opened, closed, pinnedExtents int
	statErr                       error
	latePins                      int
}

func (g *countingGateway) Close() error {
	g.closed++
	return nil
}

func (g *countingGateway) OpenExtents(ctx context.Context, extents []*messages.Extent, from, to uint64) io.ReadCloser {
	g.opened++
	return struct {
		io.Reader
		io.Closer
	}{g.failingGateway.OpenExtents(ctx, extents, from, to), g}
}

func (g *countingGateway) StatVersion(context.Context, string, string, uint64, bool) (*messages.StatReply, error) {
	return &messages.StatReply{Row: g.moved}, g.statErr
}

func (g *countingGateway) Pin(
	ctx context.Context, kind messages.PinKind, tenant, path string, extents []*messages.Extent,
) (model.Pin, error) {
	if extents[0].Volume == 2 && g.latePins > 0 {
		g.latePins--
		return nil, model.Errorf(model.CodeNotFound, "pin", "it has moved again")
	}
	g.pinnedExtents = len(extents)
	return g.failingGateway.Pin(ctx, kind, tenant, path, extents)
}

func TestRead_PinsWhatLaterReadsNeedUntilItIsClosed(t *testing.T) {
	for name, c := range map[string]struct {
		source Source
		to     int64
		pinned int
	}{
		"the only read":       {Source{}, 8, 0},
		"more of its range":   {Source{}, 12, 2},
		"other ranges follow": {Source{Ranges: true}, 8, 3},
		"a job":               {Source{NoPin: true}, 12, 0},
	} {
		g, f := &countingGateway{failingGateway: &failingGateway{}}, c.source
		f.Gateway, f.Row, f.Stream = g, rowIn(2, 4, 4, 4), t.Context()
		got, err := f.Read(t.Context(), 5, c.to, 100, []byte(">"))
		require.NoError(t, err, name)
		assert.Equal(t, ">567", string(got), name)
		assert.Equal(t, c.pinned, g.pinnedExtents, name)
		f.Close(t.Context())
		assert.Equal(t, []int{1, 0}, []int{g.closed, g.pins[2].held}, name)
	}
}

func TestCopyTo_RepeatsAReadOnlyIfItsContentHasMoved(t *testing.T) {
	gone, noMaster := model.Errorf(model.CodeNotFound, "stat", "gone"), model.Errorf(model.CodeNoMaster, "stat", "wait")
	moved := func() *failingGateway { return movedTo(rowIn(2, 12), model.CodeNotFound) }
	for name, c := range map[string]struct {
		gateway countingGateway
		part    *messages.MultipartRef
		want    string // in the error
	}{
		"moved twice":    {gateway: countingGateway{failingGateway: moved(), latePins: 1}},
		"deleted":        {countingGateway{failingGateway: moved(), statErr: gone}, nil, ErrVersionGone.Error()},
		"without master": {countingGateway{failingGateway: moved(), statErr: noMaster}, nil, "wait"},
		"a part":         {countingGateway{failingGateway: moved()}, &messages.MultipartRef{}, ErrVersionGone.Error()},
		"not moved": {
			countingGateway{failingGateway: movedTo(rowIn(1, 4, 4, 4), model.CodeUnavailable)}, nil, "failed",
		},
	} {
		var got strings.Builder
		g := &c.gateway
		f := &Source{Gateway: g, Row: rowIn(1, 4, 4, 4), Part: c.part, Stream: t.Context()}
		err := f.CopyTo(t.Context(), &got)
		assert.Equal(t, g.opened, g.closed, name)
		if c.want == "" {
			assert.NoError(t, err, name)
			assert.Equal(t, content, got.String(), name)
			continue
		}
		assert.ErrorContains(t, err, c.want, name)
		assert.Equal(t, 1, g.opened, name)
	}
}

func TestCopyTo_ReturnsTheErrorOfItsWriter(t *testing.T) {
	r, w := io.Pipe()
	require.NoError(t, r.Close())
	f := &Source{Gateway: movingGateway{}, Row: rowIn(2, 4, 4, 4)}
	assert.ErrorIs(t, f.CopyTo(t.Context(), w), io.ErrClosedPipe)
}
