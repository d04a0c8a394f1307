package raftlog

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
	"tiercel/messages/messagetest"
)

// The encoder copies fields by name, so this fails if a new one is left out.
func TestCommandEncoder_KeepsEveryField(t *testing.T) {
	want, put := &messages.Command{}, &messages.PutFile{}
	messagetest.Fill(want.ProtoReflect(), "text", 7, 0)
	messagetest.Fill(put.ProtoReflect(), "text", 7, 3)
	want.Kind, put.File.Meta["other"] = &messages.Command_PutFile{PutFile: put}, "value"
	for _, m := range []proto.Message{want, put, put.File} {
		m.ProtoReflect().SetUnknown([]byte("\xf8\x7f\x01"))
	}
	var encoder messages.CommandEncoder
	for range 2 {
		encoded, err := encoder.Encode(want)
		require.NoError(t, err)
		got := &messages.Command{}
		require.NoError(t, proto.Unmarshal(encoded, got))
		require.True(t, proto.Equal(want, got), "%v, not %v", got, want)
		delete(put.File.Meta, "other")
	}
	put.File.Meta["bad"] = "\xff"
	_, err := encoder.Encode(want)
	require.Error(t, err)
}
