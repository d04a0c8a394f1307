package live

import (
	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// bulkCodec is gRPC's protobuf codec, except that it sends the parts of a frame as its payload without copying them.
type bulkCodec struct{ encoding.CodecV2 }

func newBulkCodec() bulkCodec { return bulkCodec{encoding.GetCodecV2(grpcproto.Name)} }

// Field numbers of BulkFrame.envelope and Envelope.payload.
const envelopeField, payloadField = 4, 2

// Marshal writes the frame without its payload, and then a second envelope with only the payload. Protobuf merges the
// two. The frame belongs to its lane, so it may be changed meanwhile.
func (c bulkCodec) Marshal(v any) (mem.BufferSlice, error) {
	f, ok := v.(*messages.BulkFrame)
	if !ok || len(f.Envelope.GetParts()) == 0 {
		return c.CodecV2.Marshal(v)
	}
	parts, size := f.Envelope.Parts, f.Envelope.PayloadBytes()
	f.Envelope.Parts = nil
	head, err := proto.Marshal(f)
	f.Envelope.Parts = parts
	head = protowire.AppendTag(head, envelopeField, protowire.BytesType)
	head = protowire.AppendVarint(head, uint64(protowire.SizeTag(payloadField)+protowire.SizeBytes(size)))
	head = protowire.AppendTag(head, payloadField, protowire.BytesType)
	out := append(make(mem.BufferSlice, 0, 1+len(parts)), mem.SliceBuffer(protowire.AppendVarint(head, uint64(size))))
	for _, part := range parts {
		out = append(out, mem.SliceBuffer(part))
	}
	return out, err
}

// inFrame receives the frames of a connection. The payload of a frame is valid until the next one is received.
type inFrame struct {
	frame  *messages.BulkFrame
	buffer []byte
}

// Unmarshal decodes a frame without allocating memory for its payload.
func (c bulkCodec) Unmarshal(data mem.BufferSlice, v any) error {
	in, ok := v.(*inFrame)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	in.frame, in.buffer = &messages.BulkFrame{}, in.buffer[:0]
	for _, piece := range data {
		in.buffer = append(in.buffer, piece.ReadOnlyData()...)
	}
	return messages.UnmarshalShared(in.buffer, in.frame)
}
