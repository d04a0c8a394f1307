package live

import (
	"bytes"

	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// bulkCodec is gRPC's protobuf codec with fewer copies of a BulkFrame's payload: none when it is sent, one when it is
// received. A node with the plain codec reads and writes the same frames.
type bulkCodec struct{ encoding.CodecV2 }

func newBulkCodec() bulkCodec { return bulkCodec{encoding.GetCodecV2(grpcproto.Name)} }

// Field numbers of BulkFrame.envelope and Envelope.payload.
const envelopeField, payloadField = 4, 2

// Marshal writes the frame without its payload, and then a second envelope with only the payload. Protobuf merges the
// two. The frame belongs to its lane, so it may be changed meanwhile.
func (c bulkCodec) Marshal(v any) (mem.BufferSlice, error) {
	f, ok := v.(*messages.BulkFrame)
	if !ok || f.Envelope == nil {
		return c.CodecV2.Marshal(v)
	}
	payload := f.Envelope.Payload
	f.Envelope.Payload = nil
	head, err := proto.Marshal(f)
	f.Envelope.Payload = payload
	head = protowire.AppendTag(head, envelopeField, protowire.BytesType)
	head = protowire.AppendVarint(head, uint64(protowire.SizeTag(payloadField)+protowire.SizeBytes(len(payload))))
	head = protowire.AppendTag(head, payloadField, protowire.BytesType)
	head = protowire.AppendVarint(head, uint64(len(payload)))
	return mem.BufferSlice{mem.SliceBuffer(head), mem.SliceBuffer(payload)}, err
}

// Unmarshal copies the pieces, which gRPC uses again, into one buffer that the frame keeps.
func (c bulkCodec) Unmarshal(data mem.BufferSlice, v any) error {
	f, ok := v.(*messages.BulkFrame)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	pieces := make([][]byte, len(data))
	for i, piece := range data {
		pieces[i] = piece.ReadOnlyData()
	}
	return messages.UnmarshalShared(bytes.Join(pieces, nil), f) // Join does not clear its buffer first
}
