package checksum

import (
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStream_ReadsEachByteOnceForTheBlocksAndTheWhole(t *testing.T) {
	const before = "an earlier part"
	for _, size := range []int{0, 1, BlockBytes - 1, BlockBytes, BlockBytes + 1, 3*BlockBytes + 77} {
		content := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(content)
		for _, pieceBytes := range []int{1000, BlockBytes, 1 << 20} {
			var s Stream
			read := TotalBytes()
			for piece := range slices.Chunk(content, pieceBytes) {
				s.Add(piece)
			}
			list := s.List()
			require.Len(t, list, ListBytes(size))
			require.Equal(t, crc32.Checksum(content, castagnoli), Join(list, size))
			require.Equal(t, crc32.Checksum(append([]byte(before), content...), castagnoli),
				s.After(crc32.Checksum([]byte(before), castagnoli)))
			require.EqualValues(t, size, TotalBytes()-read)

			s.Add(content)
			require.True(t, Match(list, content))
			require.False(t, Match(list, append(content[:size:size], 0)))
		}
	}
}
