package messages

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// sharedBytes is the size from which sharing a field is cheaper than copying it.
	sharedBytes = 2 << 10
	// sharedDepth reaches the content of files: a message, its items, their bodies.
	sharedDepth = 2
)

// UnmarshalShared decodes data into the empty message m like FromPeer.Decode, but large bytes fields point into data
// instead of being copied. data must not change afterwards. Unknown fields are discarded, so that a newer node cannot
// put one into the log through an older master.
func UnmarshalShared(data []byte, m proto.Message) error {
	if _, err := FromPeer.Measure(data, m); err != nil {
		return err
	}
	return mergeShared(data, m.ProtoReflect(), sharedDepth)
}

// mergeShared handles the large fields itself. The fields between them, and all malformed input, go to the library.
func mergeShared(data []byte, m protoreflect.Message, depth int) error {
	merge := proto.UnmarshalOptions{Merge: true, DiscardUnknown: true}
	// data[:done] is decoded, and at is the start of the next field to examine.
	done := 0
	for at, size := 0, 0; depth > 0 && len(data)-at >= sharedBytes; at += size {
		number, wire, n := protowire.ConsumeField(data[at:])
		if size = n; size < 0 {
			break
		}
		if size < sharedBytes || wire != protowire.BytesType {
			continue
		}
		field := m.Descriptor().Fields().ByNumber(number)
		if field == nil || !sharable(field) {
			continue
		}
		// Decode the preceding small fields first. That keeps the order of the items of a list, and lets a later value
		// of a field replace an earlier one.
		if err := merge.Unmarshal(data[done:at], m.Interface()); err != nil {
			return err
		}
		_, _, tag := protowire.ConsumeTag(data[at:])
		value, _ := protowire.ConsumeBytes(data[at+tag:])
		if err := share(m, field, value, depth); err != nil {
			return err
		}
		done = at + size
	}
	return merge.Unmarshal(data[done:], m.Interface())
}

func sharable(f protoreflect.FieldDescriptor) bool {
	return (f.Kind() == protoreflect.BytesKind && !f.IsList()) || (f.Kind() == protoreflect.MessageKind && !f.IsMap())
}

func share(m protoreflect.Message, field protoreflect.FieldDescriptor, value []byte, depth int) error {
	switch {
	case field.Kind() == protoreflect.BytesKind:
		// The capacity is limited, so that an append cannot overwrite the rest of the input.
		m.Set(field, protoreflect.ValueOfBytes(value[:len(value):len(value)]))
		return nil
	case field.IsList():
		return mergeShared(value, m.Mutable(field).List().AppendMutable().Message(), depth-1)
	}
	return mergeShared(value, m.Mutable(field).Message(), depth-1)
}
