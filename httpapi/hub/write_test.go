package hub

import (
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLimited_BoundsItemsAndWork(t *testing.T) {
	var req struct{ L limited[int] }
	list := func(n int) []byte { return []byte(`{"l":[` + strings.Repeat("1,", n-1) + "1]}") }
	require.NoError(t, decodeJSON(list(maxListed), &req))
	require.ErrorContains(t, decodeJSON(list(maxListed+1), &req), "more than")

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	require.NoError(t, decodeJSON([]byte("{"+strings.Repeat(`"l":[],`, 1000)+`"l":[]}`), &req))
	runtime.ReadMemStats(&after)
	assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(2<<20))
}
