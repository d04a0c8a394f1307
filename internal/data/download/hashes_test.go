package download

import (
	"crypto/sha256"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestHashes_ContinueOnlyForTheSameVersions(t *testing.T) {
	source := func(version uint64) *Source {
		f := &Source{Gateway: &failingGateway{}, Row: rowIn(2, 4, 4, 4), Stream: t.Context(), NoPin: true}
		f.Row.Version = version
		return f
	}
	content, err := source(1).ReadAll(t.Context(), nil)
	require.NoError(t, err)
	var h Hashes
	var sum []byte
	var progress []int64
	for _, second := range []uint64{2, 2, 2, 2, 3, 2, 2} {
		require.Nil(t, sum)
		var hashed int64
		sum, hashed, err = h.Sum(t.Context(), func() bool { return true }, source(1), source(second))
		require.NoError(t, err)
		progress = append(progress, hashed)
	}
	assert.Equal(t, []int64{4, 8, 12, 16, 4, 20, 24}, progress)
	assert.Equal(t, sha256.Sum256(append(content, content...)), [sha256.Size]byte(sum))
}
