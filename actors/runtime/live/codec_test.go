package live

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/encoding"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

func TestBulkCodec_ExchangesFramesWithThePlainCodec(t *testing.T) {
	ours := newBulkCodec()
	for _, size := range []int{0, 1, 127, 128, 1 << 20} {
		for _, ends := range [][2]encoding.CodecV2{{ours, ours}, {ours, ours.CodecV2}, {ours.CodecV2, ours}} {
			sent, got := &messages.BulkFrame{Target: "a", SenderPath: "b", Envelope: &messages.Envelope{
				Type: "t", Payload: bytes.Repeat([]byte("x"), size), Origin: "n-1", To: 7,
			}}, &messages.BulkFrame{}
			wire, err := ends[0].Marshal(proto.Clone(sent))
			require.NoError(t, err)
			require.NoError(t, ends[1].Unmarshal(wire, got))
			for _, piece := range wire {
				clear(piece.ReadOnlyData()) // gRPC uses its buffers again
			}
			require.True(t, proto.Equal(sent, got), "%d bytes", size)
		}
	}
}
