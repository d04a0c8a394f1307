package render

import (
	"encoding/json"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func FuzzJSONString(f *testing.F) {
	for _, s := range []string{"", `a"b\c`, "\x00\x1f\x7f", "\xff", "ä\u2028"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		var got string
		require.NoError(t, json.Unmarshal(AppendJSONString(nil, s), &got))
		if utf8.ValidString(s) {
			require.Equal(t, s, got)
		}
	})
}

func TestAppendJSONTime_EqualsTheLayoutWithMilliseconds(t *testing.T) {
	for _, ms := range []int64{1, -1, 10, 100, 999, 1000, 1_798_761_600_042, 1 << 50, -1 << 50} {
		want := time.UnixMilli(ms).UTC().Format(`"2006-01-02T15:04:05.000Z"`)
		require.Equal(t, "x"+want, string(AppendJSONTime([]byte("x"), ms)))
	}
}
