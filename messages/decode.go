package messages

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Limits bounds the cost of decoding a protobuf message from another process. A limit on its size is not enough: two
// bytes on the wire can become a struct of several hundred bytes, or one more level of recursion.
type Limits struct {
	// Recursion is how many recursive messages may enclose each other. The schema bounds all other nesting. Unlike a
	// limit on the total depth, this one still holds after a value was moved into a command, a row or a reply.
	Recursion int
	// MemoryBytes bounds the structs, list items and map entries, and so their number. The content of strings and
	// bytes does not count, because it is no larger than the input.
	MemoryBytes int64
	// MemoryPerByte adds to MemoryBytes for each byte of input. It allows large messages whose items are not empty.
	MemoryPerByte int64
	// Items bounds the number of messages and list items, however small they are. 0 leaves that to MemoryBytes.
	Items int
	// Strict rejects unknown fields and unknown enum values. Otherwise they are kept.
	Strict bool
}

// stampRecursion allows a LinkStamp with another one in its field activation, which is the only recursion in the
// schema.
const stampRecursion = 2

var (
	// FromOutside applies to the calls of clients, linked clusters and backups, and to their answers.
	FromOutside = Limits{Recursion: stampRecursion, MemoryBytes: 64 << 20, Items: 1 << 18}
	// FromBackup applies to the objects of a backup target. One of them lists all records of a huge file.
	FromBackup = Limits{Recursion: stampRecursion, MemoryBytes: 64 << 20, MemoryPerByte: 12}
	// FromPeer applies to other nodes of the cluster. It is wider than IntoLog, so that the master can reject one
	// command without dropping the message that carries it.
	FromPeer = Limits{Recursion: 64, MemoryBytes: 64 << 20, MemoryPerByte: 16}
	// IntoLog applies to a command before it is proposed.
	IntoLog = Limits{Recursion: stampRecursion, MemoryBytes: 16 << 20, Strict: true}
)

// Decode decodes data into m. It checks the limits before it allocates anything.
func (l Limits) Decode(data []byte, m proto.Message) error {
	if _, err := l.Measure(data, m); err != nil {
		return err
	}
	return proto.Unmarshal(data, m)
}

// storedDepth exceeds the depth of everything that release 0.1.0 has logged or stored. That release accepted messages
// up to the library's default depth, and then wrapped their values in commands and rows.
const storedDepth = 2 * protowire.DefaultRecursionLimit

var storedOptions = proto.UnmarshalOptions{RecursionLimit: storedDepth}

// DecodeStored decodes bytes that this cluster has written: a log entry, a row, or the state of Raft. They have passed
// Limits on their way in. Stricter limits here would stop every voter at an entry that is already committed.
func DecodeStored(data []byte, m proto.Message) error {
	if row, ok := m.(*FileRow); ok {
		return decodeFileRow(data, row)
	}
	return storedOptions.Unmarshal(data, m)
}

// Measure checks data against the limits, as an encoding of the type of m. It returns an estimate of the memory that
// the decoded message takes in addition to len(data). It does not change m.
func (l Limits) Measure(data []byte, m proto.Message) (memoryBytes int64, err error) {
	s := scan{limits: l, allowedBytes: l.MemoryBytes + l.MemoryPerByte*int64(len(data))}
	err = s.message(data, shapeOf(m.ProtoReflect().Descriptor()), 0)
	return s.memoryBytes, err
}

var errMalformed = errors.New("the protobuf encoding is malformed")

// scan is one walk over an encoded message.
type scan struct {
	limits       Limits
	memoryBytes  int64
	allowedBytes int64
	items        int
}

// message walks over the fields of a message. recursion is the number of recursive messages that enclose it.
func (s *scan) message(data []byte, of *shape, recursion int) error {
	if of.recursive {
		recursion++
		if recursion > s.limits.Recursion {
			return fmt.Errorf("%s is nested more than %d deep", of.name, s.limits.Recursion)
		}
	}
	for len(data) > 0 {
		number, wire, n := protowire.ConsumeTag(data)
		if n < 0 || wire == protowire.StartGroupType { // proto3 has no groups, and skipping one recurses
			return errMalformed
		}
		data = data[n:]
		var value []byte
		if wire == protowire.BytesType {
			value, n = protowire.ConsumeBytes(data)
		} else if n = protowire.ConsumeFieldValue(number, wire, data); n >= 0 {
			value = data[:n]
		}
		if n < 0 {
			return errMalformed
		}
		data = data[n:]
		// The library treats a known number with the wrong wire type as an unknown field, so this does, too.
		if f := of.field(number); f != nil && (wire == f.wire || (f.packable && wire == protowire.BytesType)) {
			if err := s.field(value, f, wire, recursion); err != nil {
				return err
			}
		} else if s.limits.Strict {
			return fmt.Errorf("%s has the unknown field %d", of.name, number)
		}
	}
	return nil
}

// field checks one value of a known field, or a packed list of values.
func (s *scan) field(value []byte, f *fieldShape, wire protowire.Type, recursion int) error {
	items := 1
	// The caller allows another wire type only for a packed list.
	if wire != f.wire {
		items = packedItems(value, f.wire)
	}
	s.memoryBytes += int64(items) * f.memoryBytes
	if s.memoryBytes > s.allowedBytes {
		return fmt.Errorf("the message has too many items: at %s they take more than %d bytes of memory",
			f.name, s.allowedBytes)
	}
	// A scalar that is not in a list has no memoryBytes, and is no item.
	if f.memoryBytes > 0 && s.limits.Items > 0 {
		s.items += items
		if s.items > s.limits.Items {
			return fmt.Errorf("the message has too many items: at %s there are more than %d", f.name, s.limits.Items)
		}
	}
	if f.message != nil {
		return s.message(value, f.message, recursion)
	}
	// value has one enum value, or a packed list of them.
	for f.enum != nil && s.limits.Strict && len(value) > 0 {
		number, n := protowire.ConsumeVarint(value)
		if n < 0 {
			return errMalformed
		}
		if f.enum.ByNumber(protoreflect.EnumNumber(number)) == nil {
			return fmt.Errorf("%s has the unknown value %d", f.name, int32(number))
		}
		value = value[n:]
	}
	return nil
}

// packedItems returns the number of values of a wire type in a packed list.
func packedItems(packed []byte, of protowire.Type) (items int) {
	switch of {
	case protowire.Fixed32Type:
		return len(packed) / 4
	case protowire.Fixed64Type:
		return len(packed) / 8
	}
	for _, b := range packed {
		if b < 0x80 { // the last byte of a varint
			items++
		}
	}
	return items
}
