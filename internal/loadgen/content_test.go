package loadgen

import (
	"io"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestContent_IsTheSameHoweverItIsReadAndDiffersByFile(t *testing.T) {
	read := func(number uint64, size int64, wrap func(io.Reader) io.Reader) string {
		all, err := io.ReadAll(wrap(Content(number, size)))
		require.NoError(t, err)
		require.Len(t, all, int(size))
		return string(all)
	}
	whole := func(r io.Reader) io.Reader { return r }
	for _, size := range []int64{0, 1, stampBytes, stampBytes + 1, 2*blockBytes + 5} {
		once := read(7, size, whole)
		assert.True(t, once == read(7, size, iotest.HalfReader), size)
		if size > 0 {
			assert.False(t, once == read(8, size, whole), size)
		}
	}
	long := read(7, 2*blockBytes, whole)
	assert.False(t, long[:blockBytes] == long[blockBytes:], "a block is not like the next")
	assert.NoError(t, iotest.TestReader(Content(3, blockBytes+100),
		[]byte(read(3, blockBytes+100, whole))))
}
