package messages_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
	"tiercel/messages/messagetest"
)

func FuzzUnmarshalRow(f *testing.F) {
	full := &messages.FileRow{}
	messagetest.Fill(full.ProtoReflect(), "text", 7, 3)
	for _, row := range []*messages.FileRow{full, {Version: 1}, {Meta: map[string]string{"": "", "é": "x"}}} {
		encoded, err := messages.MarshalDeterministic(row)
		require.NoError(f, err)
		f.Add(encoded)
		f.Add(encoded[:len(encoded)-1])
	}
	f.Add([]byte("\x52\x03\x0a\x01k" + "\x52\x06\x0a\x01k\x12\x01v")) // a key without a value, then with one
	f.Add([]byte("\x52\x06\x0a\x01k\x12\x01\xff"))                    // not UTF-8
	f.Fuzz(func(t *testing.T, encoded []byte) {
		want, got := &messages.FileRow{}, &messages.FileRow{Tier: 3}
		wantErr, err := proto.Unmarshal(encoded, want), messages.UnmarshalRow(bytes.Clone(encoded), got)
		require.Equal(t, wantErr == nil, err == nil, "%v, not %v", err, wantErr)
		require.True(t, err != nil || proto.Equal(want, got), "%v, not %v", got, want)
	})
}
