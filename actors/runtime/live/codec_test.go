package live

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

func TestBulkCodec_SendsThePartsAsThePayload(t *testing.T) {
	codec := newBulkCodec()
	var got inFrame
	for _, size := range []int{0, 1, 127, 128, 1 << 20, 3000} {
		data := bytes.Repeat([]byte("xyz"), size)[:size]
		sent := &messages.BulkFrame{Target: "a", SenderPath: "b", Envelope: &messages.Envelope{
			Type: "t", Parts: [][]byte{data[:size/2], nil, data[size/2:]}, Origin: "n-1", To: 7,
		}}
		wire, err := codec.Marshal(proto.Clone(sent))
		require.NoError(t, err)
		require.NoError(t, codec.Unmarshal(wire, &got))
		for _, piece := range wire {
			clear(piece.ReadOnlyData()) // gRPC uses its buffers again
		}
		sent.Envelope.Payload, sent.Envelope.Parts = data, nil
		require.True(t, proto.Equal(sent, got.frame), "%d bytes", size)
	}
}
