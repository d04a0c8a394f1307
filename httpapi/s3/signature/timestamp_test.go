package signature

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func FuzzParseTimestamp(f *testing.F) {
	for _, seed := range []string{
		"20261226T055541Z", "20240229T235959Z", "20260229T000000Z", "20261326T000000Z", "20261226T240000Z",
		"20261226T000060Z", "20261226t055541Z", "20261226T055541z", "+0261226T055541Z", "20261226T05554Z", "",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want, err := time.Parse(timestampLayout, text)
		got, valid := parseTimestamp(text)
		require.Equal(t, err == nil && want.Format(timestampLayout) == text, valid)
		require.True(t, !valid || got.Equal(want), "%s, not %s", got, want)
	})
}
