package live

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// frameLimits applies to protoactor's frames, and to the envelopes in them. A frame has at most batchMessages
// envelopes, whose payloads are plain bytes at this level.
var frameLimits = messages.Limits{MemoryBytes: 1 << 20}

// limitedCodec is gRPC's codec for protobuf, with frameLimits. The default one would decode a frame of millions of
// empty envelopes before any interceptor sees it.
type limitedCodec struct{ encoding.CodecV2 }

func newLimitedCodec() limitedCodec { return limitedCodec{encoding.GetCodecV2(grpcproto.Name)} }

// Unmarshal implements encoding.CodecV2.
func (limitedCodec) Unmarshal(data mem.BufferSlice, into any) error {
	m, ok := into.(proto.Message)
	if !ok {
		return fmt.Errorf("a %T is not a protobuf message", into)
	}
	joined := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer joined.Free()
	return frameLimits.Decode(joined.ReadOnlyData(), m)
}
