package messages

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
)

func TestMarshalShared_DoesNotCopyLargeBodies(t *testing.T) {
	body := bytes.Repeat([]byte("abc"), 1<<16)
	items := []*AppendItem{{Item: 1, Body: []byte("small")}, {Item: 2, Path: "/a", Body: body}, {}}
	for _, m := range []proto.Message{
		&ReplicateRecords{Header: &Header{Request: 1}, End: 7, Items: items}, &AppendRecords{Items: items},
		&ReadExtentReply{Body: body, Disk: "n"}, &ReadVolumeReply{Data: body, Watermark: 3},
	} {
		parts, err := MarshalShared(m)
		require.NoError(t, err)
		body[0]++ // changes m and the parts alike
		got := m.ProtoReflect().New().Interface()
		require.NoError(t, proto.Unmarshal(bytes.Join(parts, nil), got))
		require.True(t, proto.Equal(m, got), "%T", m)
	}
}
