package parse

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

func TestAffected_ACursorMayNameTheLongestPath(t *testing.T) {
	place := "f/" + string(make([]byte, 64)) + "\x00" + string(make([]byte, model.MaxStoredPathBytes)) +
		"\x00\x00" + "00000000"
	got, err := DecodeCursor(EncodeCursor("acme", "affected", "lost", place), "acme", "affected", "lost")
	require.NoError(t, err)
	assert.Equal(t, place, got)
}

func TestSuggest_AWholeWordOfANameIsTakenForIt(t *testing.T) {
	known := []string{"path", "data_base64", "tier"}
	for wrong, want := range map[string]string{
		"data": `did you mean "data_base64"?`, "base64": `did you mean "data_base64"?`, "pth": `did you mean "path"?`,
		"content": "known are path, data_base64, tier",
	} {
		assert.Contains(t, Suggest(wrong, known), want)
	}
}
