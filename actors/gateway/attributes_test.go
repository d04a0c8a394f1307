package gateway

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
	"tiercel/messages/messagetest"
)

func TestCloneAttributes_KeepsEveryField(t *testing.T) {
	want := &messages.FileAttributes{}
	messagetest.Fill(want.ProtoReflect(), "text", 7, 2)
	require.True(t, proto.Equal(want, cloneAttributes(want)))
}
