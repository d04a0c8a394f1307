package feed

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestCursor_OnlyItsOwnTextIsAccepted(t *testing.T) {
	cursor := &messages.ChangeCursor{Feed: 0xabc, Number: 9, History: 1 << 63}
	text := FormatCursor(cursor)
	parsed, err := ParseCursor(text)
	require.NoError(t, err)
	assert.True(t, proto.Equal(cursor, parsed))
	assert.Less(t, text, FormatCursor(&messages.ChangeCursor{Feed: 0xabc, Number: 16}))

	bad := []string{"", "0", text[1:], text[:len(text)-2], text + "00", strings.ToUpper(text), " " + text}
	for i := range text {
		if text[i] != '7' {
			bad = append(bad, text[:i]+"7"+text[i+1:])
		}
	}
	for _, text := range bad {
		_, err := ParseCursor(text)
		assert.Equal(t, model.CodeInvalidArgument, model.CodeOf(err), text)
	}
}
