package messages

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
)

func encodedRecords(t testing.TB) []byte {
	large := bytes.Repeat([]byte("x"), sharedBytes)
	data, err := proto.Marshal(&AppendRecords{Volume: 3, Items: []*AppendItem{
		{Path: "/small", Body: []byte("s")}, {Path: "/a", Body: large}, {Path: string(large)}, {Body: large}, {Item: 5},
	}})
	require.NoError(t, err)
	return data
}

func TestUnmarshalShared_DoesNotCopyLargeBodies(t *testing.T) {
	data, m := encodedRecords(t), &AppendRecords{}
	require.NoError(t, UnmarshalShared(data, m))
	clear(data)
	require.Equal(t, make([]byte, sharedBytes), m.Items[1].Body)
	require.Equal(t, sharedBytes, cap(m.Items[1].Body), "an append must not overwrite the next item")
}

func FuzzUnmarshalShared_AgreesWithTheLibrary(f *testing.F) {
	data := encodedRecords(f)
	f.Add(data)
	f.Add(append(bytes.Clone(data), data...))
	f.Add(data[:len(data)/2])
	f.Add(bytes.Replace(data, []byte("/a"), []byte("/\xff"), 1))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, want := range []proto.Message{
			&AppendRecords{}, &BulkFrame{}, &ReadExtentReply{}, &Commit{}, &Command{},
		} {
			got := proto.Clone(want)
			_, err := FromPeer.Measure(data, want)
			refused := err != nil || proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, want) != nil
			require.Equal(t, refused, UnmarshalShared(data, got) != nil, "%T", want)
			require.True(t, refused || proto.Equal(want, got), "%T", want)
		}
	})
}
