package download

import (
	"context"
	"testing"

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
