package httpapi

import (
	"bytes"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/messages"
)

func TestReadAhead_FetchesSeveralPiecesAtOnceAndSendsThemInOrder(t *testing.T) {
	w := inMemory(t, Config{})
	w.gw.remote, w.gw.extentBytes = true, 2<<20+77
	content := pattern(7<<20 + 5)
	w.put("/big", content)
	var reads, read atomic.Int64
	w.gw.onRead = func(_ *messages.Extent, from, to uint64) error {
		if read.Add(int64(to - from)); reads.Add(1) > 1 {
			assert.Eventually(t, func() bool { return reads.Load() > files.ReadAheadPieces }, longEnough,
				time.Millisecond)
		}
		return nil
	}
	assert.True(t, bytes.Equal(content, w.get("/big").body))
	read.Store(0)
	assert.True(t, bytes.Equal(content[1000:5000001], w.get("/big", "Range: bytes=1000-5000000").body))
	assert.EqualValues(t, 5000001-1000, read.Load(), "nothing beyond the range is read")
	parts := w.get("/big", "Range: bytes=5-2999999,4000000-").body
	assert.True(t, bytes.Contains(parts, content[5:3000000]) && bytes.Contains(parts, content[4000000:]))
}

func TestReadAhead_APieceThatFailsCutsTheResponseAndAllBuffersComeBack(t *testing.T) {
	w := overTCP(t, Config{})
	w.gw.remote = true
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
