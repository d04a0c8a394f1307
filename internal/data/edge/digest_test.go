package edge_test

import (
	"crypto/md5"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

func TestClient_TheDigestOfTheWholeBodyIsStoredWithIt(t *testing.T) {
	n, _ := start(t, t.TempDir(), 0)
	for _, size := range []int{0, 100, model.MaxExtentBytes, 2*model.MaxExtentBytes + 1} {
		body := content(size)
		req := put("/models/a", body)
		req.Digest = md5.New()
		req.Late = func() model.Digests { return model.Digests{MD5: req.Digest.Sum(nil)} }
		r, err := n.Put(t.Context(), req)
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf("%x", md5.Sum(body)), r.Row.Digests.ETag(), "%d bytes", size)
	}
}

// framing returns no byte and no error once, as a decoder does that has read only a chunk header.
type framing struct{ read bool }

func (f *framing) Read([]byte) (int, error) {
	if f.read {
		return 0, io.EOF
	}
	f.read = true
	return 0, nil
}

func TestClient_AnErrorBehindTheLastByteOfABodyIsSeen(t *testing.T) {
	n, _ := start(t, t.TempDir(), 0)
	for _, size := range []int{100, 8 << 10, 64 << 10, model.MaxExtentBytes} {
		req := put("/models/a", content(size))
		req.Body = io.MultiReader(req.Body, &framing{}, iotest.ErrReader(errors.New("bad trailer")))
		_, err := n.Put(t.Context(), req)
		require.ErrorContains(t, err, "bad trailer", "%d bytes were stored unverified", size)
	}
}

func TestClient_AKeyIsNoRepeatForOtherContentWithTheSameCRC(t *testing.T) {
	n, _ := start(t, t.TempDir(), 0)
	for i, text := range []string{"older", "older", "newer"} {
		crc := crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli))
		req := put("/models/a", binary.LittleEndian.AppendUint32([]byte(text), crc))
		req.IdempotencyKey = "key"
		_, err := n.Put(t.Context(), req)
		require.Equal(t, []string{"", "", "key_reused"}[i], model.ReasonOf(err))
	}
}
