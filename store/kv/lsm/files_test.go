package lsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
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
