package lsm

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestIndex_RareAppendsDoNotLeaveOneFileEach(t *testing.T) {
	x, _ := start(t, vfs.NewMem()).x.(*index)
	for i := range 50 {
		x.Set(fmt.Sprintf("f/%03d", i), "appended")
		x.Set("count", strings.Repeat("v", 20<<10))
		require.NoError(t, x.Flush()())
		require.NoError(t, x.db.Compact(t.Context(), []byte(rowSpace), []byte(stateKey), false))
	}
	require.Less(t, x.db.Metrics().Total().TablesCount, int64(10))
}

// largeIndex is too large to be rewritten as a whole, so its flushes split their files at the table "f/".
func largeIndex(t *testing.T, fs vfs.FS) *index {
	x, _ := start(t, fs).x.(*index)
	noise := make([]byte, 2*smallFileBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // it never fails
	x.Set("f/!large", string(noise))
	require.NoError(t, x.db.Compact(t.Context(), []byte(rowSpace), []byte(stateKey), false))
	x.unchecked = maxBufferBytes // the next write measures the index
	return x
}

// appendFile adds one small file with two rows to the last level.
func appendFile(t *testing.T, x *index, number int) {
	key := fmt.Sprintf("f/%03d", number)
	x.Set(key+"a", "first")
	x.Set(key+"b", "second")
	require.NoError(t, x.db.Compact(t.Context(), []byte(rowSpace+key), []byte(rowSpace+key+"z"), false))
}

func TestIndex_AFlushMergesTheSmallFilesOfALargeIndex(t *testing.T) {
	const files = 2*maxRunFiles + minRunFiles
	x := largeIndex(t, vfs.NewMem())
	for i := range files {
		appendFile(t, x, i)
	}
	x.Delete("f/000a") // a key that is written again must stay deleted
	require.Greater(t, x.db.Metrics().Total().TablesCount, int64(files))

	for range 3 {
		require.NoError(t, x.Flush()())
		x.merger.running.Lock()
		assert.NoError(t, x.Err())
		x.merger.running.Unlock()
	}
	assert.Less(t, x.db.Metrics().Total().TablesCount, int64(8))
	values := map[string]int{}
	x.Ascend("f/0", func(_, value string) bool { values[value]++; return true })
	assert.Equal(t, map[string]int{"first": files - 1, "second": files}, values)
	assert.Equal(t, 2*files, x.Len())
}

func TestIndex_ClosesDuringAMerge(t *testing.T) {
	x := largeIndex(t, vfs.NewMem())
	for i := range minRunFiles {
		appendFile(t, x, i)
	}
	x.Flush()
	assert.NoError(t, x.Close())
	assert.NoError(t, x.Err())
}
