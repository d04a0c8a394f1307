package parse

import (
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDecode_ErrorsDoNotQuoteValues(t *testing.T) {
	for _, body := range []string{`{"secret":"\ud800hunter2"}`, `{"secret":"\uhunter2"}`} {
		_, err := DecodeObject([]byte(body), "secret")
		require.Error(t, err)
		require.NotContains(t, err.Error(), "hunt")
	}
}

// The memory share of a batch covers one copy of a line.
func TestDecode_ALongUnknownFieldIsCopiedOnce(t *testing.T) {
	body := []byte(`{"` + strings.Repeat("a", 4<<20) + `":1}`)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := DecodeObject(body, "path", "data_base64", "tier")
	runtime.ReadMemStats(&after)
	require.Error(t, err)
	require.Less(t, int(after.TotalAlloc-before.TotalAlloc), 2*len(body))
}
