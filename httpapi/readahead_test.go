package httpapi

import (
	"bytes"
	"context"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func (g *fakeGateway) OpenExtents(ctx context.Context, extents []*messages.Extent, from, to uint64) io.ReadCloser {
	g.opened.Add(1)
	g.open.Add(1)
	return &fakeRange{g, ctx, extents, from, to - from}
}

type fakeRange struct {
	g        *fakeGateway
	ctx      context.Context
	extents  []*messages.Extent
	at, left uint64
}

func (r *fakeRange) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	if _, limited := r.ctx.Deadline(); limited {
		return 0, model.Errorf(model.CodeInternal, "read", "a download must not fail because it takes long")
	}
	for r.at >= r.extents[0].BodyBytes {
		r.at, r.extents = r.at-r.extents[0].BodyBytes, r.extents[1:]
	}
	n := min(uint64(len(p)), r.left, r.extents[0].BodyBytes-r.at)
	out, err := r.g.ReadExtent(r.ctx, r.extents[0], r.at, r.at+n, p[:0])
	r.at, r.left = r.at+n, r.left-n
	return len(out), err
}

func (r *fakeRange) Close() error {
	r.g.open.Add(-1)
	return nil
}

func TestReadAhead_EachRangeHasOneReader(t *testing.T) {
	w := inMemory(t, Config{})
	w.gw.extentBytes = 2<<20 + 77
	content := pattern(7<<20 + 5)
	w.put("/big", content)
	var read atomic.Int64
	w.gw.onRead = func(_ *messages.Extent, from, to uint64) error {
		read.Add(int64(to - from))
		return nil
	}
	assert.True(t, bytes.Equal(content, w.get("/big").body))
	read.Store(0)
	assert.True(t, bytes.Equal(content[1000:5000001], w.get("/big", "Range: bytes=1000-5000000").body))
	assert.EqualValues(t, 5000001-1000, read.Load(), "nothing beyond the range is read")
	parts := w.get("/big", "Range: bytes=5-2999999,4000000-").body
	assert.True(t, bytes.Contains(parts, content[5:3000000]) && bytes.Contains(parts, content[4000000:]))
	assert.EqualValues(t, 4, w.gw.opened.Load())
	assert.Zero(t, w.gw.open.Load())
}

func TestReadAhead_APieceThatFailsCutsTheResponseAndAllBuffersComeBack(t *testing.T) {
	w := overTCP(t, Config{})
	w.put("/big", pattern(6<<20))
	w.gw.onRead = func(_ *messages.Extent, from, _ uint64) error {
		if from == 2<<20 {
			return model.Errorf(model.CodeCorrupt, "read", "a block does not match its checksum")
		}
		return nil
	}
	r := w.get("/big")
	assert.ErrorIs(t, r.err, io.ErrUnexpectedEOF)
	assert.LessOrEqual(t, len(r.body), 2<<20)
	assert.Eventually(t, func() bool { return w.server.env.Streams.Load() == 0 }, longEnough, time.Millisecond)
}
