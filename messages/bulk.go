package messages

import (
	"bytes"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// PayloadBytes returns the size of the encoded message. An envelope has it either in one piece in Payload, or in Parts,
// as MarshalShared returns them.
func (e *Envelope) PayloadBytes() int { return len(e.Payload) + totalBytes(e.Parts) }

func totalBytes(parts [][]byte) (n int) {
	for _, part := range parts {
		n += len(part)
	}
	return n
}

// Joined returns the encoded message. It copies it only if it is in several parts.
func (e *Envelope) Joined() []byte {
	switch len(e.GetParts()) {
	case 0:
		return e.GetPayload()
	case 1:
		return e.Parts[0]
	}
	return bytes.Join(e.Parts, nil)
}

// Share returns a copy of the envelope that shares its payload.
func (e *Envelope) Share() *Envelope {
	return &Envelope{
		Type: e.Type, Payload: e.Payload, Origin: e.Origin, Incarnation: e.Incarnation, To: e.To,
		Parts: e.Parts, Request: e.Request, Priority: e.Priority, Ordered: e.Ordered,
	}
}

// Classify sets how the bulk transport treats the envelope of m.
// Messages without content keep the default, PRIORITY_CONTROL.
func (e *Envelope) Classify(m proto.Message) {
	var header *Header
	if h, ok := m.(Headed); ok {
		header = h.GetHeader()
	}
	e.Request = header.GetRequest()
	switch m.(type) {
	case *ReplicateRecords: // also for background jobs, because the records of clients follow in the same volume
		e.Priority = Priority_PRIORITY_CLIENT
		e.Ordered = true
	case *AppendRecords, *ReadExtentReply, *ReadVolumeReply, *FetchSnapshotReply:
		e.Priority = Priority_PRIORITY_CLIENT
		if header.GetBackground() {
			e.Priority = Priority_PRIORITY_BACKGROUND
		}
	}
}

// referencedBytes is the size from which MarshalShared refers to a field instead of copying it.
const referencedBytes = 16 << 10

// MarshalShared encodes m into parts whose concatenation proto.Unmarshal accepts. Large bytes fields of m and of its
// repeated items become parts without being copied, so they must not change while the parts are in use.
func MarshalShared(m proto.Message) ([][]byte, error) {
	return marshalShared(m.ProtoReflect(), sharedDepth)
}

func marshalShared(m protoreflect.Message, depth int) (parts [][]byte, err error) {
	parts = [][]byte{nil} // the first is for all other fields
	rest := m
	fields := m.Descriptor().Fields()
	add := func(field protoreflect.FieldDescriptor, value ...[]byte) {
		tag := protowire.AppendTag(nil, field.Number(), protowire.BytesType)
		parts = append(append(parts, protowire.AppendVarint(tag, uint64(totalBytes(value)))), value...)
	}
	// A small message is copied as a whole. Of a large one, rest collects the fields that do not become parts. Protobuf
	// accepts fields in any order, so the parts can follow it.
	if size := proto.Size(m.Interface()); size >= referencedBytes {
		rest = m.New()
		rest.SetUnknown(m.GetUnknown())
		for i := range fields.Len() {
			switch field, value := fields.Get(i), m.Get(fields.Get(i)); {
			case !m.Has(field):
			case field.Kind() == protoreflect.BytesKind && !field.IsList():
				add(field, value.Bytes())
			// The items of a list become parts only if they are large on average. Many small items are cheaper to copy.
			case depth > 1 && field.IsList() && sharable(field) && size/value.List().Len() >= referencedBytes:
				for j := range value.List().Len() {
					item, err := marshalShared(value.List().Get(j).Message(), depth-1)
					if err != nil {
						return nil, err
					}
					add(field, item...)
				}
			default:
				rest.Set(field, value)
			}
		}
	}
	parts[0], err = proto.MarshalOptions{Deterministic: true}.Marshal(rest.Interface())
	return parts, err
}
