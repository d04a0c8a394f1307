package volume

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"tiercel/store/vfs"
)

type countedReads struct {
	vfs.File
	content []byte
	bytes   int
}

func (f *countedReads) ReadAt(p []byte, offset int64) (int, error) {
	f.bytes += len(p)
	return bytes.NewReader(f.content).ReadAt(p, offset)
}

func TestDigester_ReadsOnlyWhatTheScanHasSkipped(t *testing.T) {
	content := make([]byte, 1000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	for end, skipped := range map[uint64]int{50: 50, 250: 100, 650: 300, 1000: 600} {
		f := &countedReads{content: content}
		d := newDigester(f, end)
		for _, offset := range []int64{100, 200, 250, 0, 300, 600} {
			require.NoError(t, vfs.ReadFull(d, make([]byte, 100), offset))
		}
		sum, err := d.sum()
		require.NoError(t, err)
		assert.Equal(t, xxh3.Hash128(content[:end]).Bytes(), [16]byte(sum))
		assert.Equal(t, 600+skipped, f.bytes)
	}
}
