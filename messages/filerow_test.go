package messages_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

func FuzzRowCodecAgreesWithTheLibrary(f *testing.F) {
	full := &messages.FileRow{
		Version: 7, Crc32C: 9, Extents: []*messages.Extent{{Volume: 1}, {Volume: 2}}, ContentType: "text/plain",
		Meta: map[string]string{"a": "1", "b": strings.Repeat("x", 300)}, TierAsked: 2, ChargedBytes: 5,
	}
	for _, row := range []*messages.FileRow{full, {Version: 1}, {Meta: map[string]string{"": "", "é": "x"}}} {
		encoded, err := messages.MarshalDeterministic(row)
		require.NoError(f, err)
		f.Add(encoded)
		f.Add(encoded[:len(encoded)-1])
	}
	f.Add([]byte("\x52\x03\x0a\x01k" + "\x52\x06\x0a\x01k\x12\x01v")) // a key without a value, then with one
	f.Add([]byte("\x52\x06\x0a\x01k\x12\x01\xff"))                    // not UTF-8
	f.Add([]byte("\x52\x06\x0a\x01k\x12\x01v" + "\x0a\x00"))          // an unknown field with a low number
	f.Fuzz(func(t *testing.T, encoded []byte) {
		want, got := &messages.FileRow{}, &messages.FileRow{Tier: 3}
		wantErr, err := proto.Unmarshal(encoded, want), messages.UnmarshalRow(bytes.Clone(encoded), got)
		require.Equal(t, wantErr == nil, err == nil, "%v, not %v", err, wantErr)
		require.True(t, err != nil || proto.Equal(want, got), "%v, not %v", got, want)
		if err != nil {
			return
		}
		canonical, err := messages.MarshalDeterministic(want)
		require.NoError(t, err)
		appended, err := messages.AppendRow([]byte("before"), got)
		require.NoError(t, err)
		require.Equal(t, "before"+string(canonical), string(appended))
		require.True(t, proto.Equal(want, got), "AppendRow has changed the row")
	})
}
