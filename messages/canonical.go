package messages

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"unicode/utf8"
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// AppendCanonical appends the canonical encoding of m, a generated proto3 message. It fails only if a string is not
// valid UTF-8.
//
// Protobuf allows many encodings of one message, and libraries do not promise to keep theirs
// (https://protobuf.dev/programming-guides/serialization-not-canonical/). Voters compare hashes of their rows while
// they run different programs, so rows have this encoding, which any protobuf library can decode:
//
//   - Fields are in ascending order of their numbers. Unknown fields are left out.
//   - A field without presence is left out if it is zero or empty. Negative zero is not zero.
//   - Varints are as short as possible, and repeated numbers are packed.
//   - Map entries are in ascending order of their keys, and always have a key and a value.
func AppendCanonical(b []byte, m proto.Message) ([]byte, error) {
	e := canonicalEncoder{buf: b}
	return e.encode(m)
}

// AppendWhole is AppendCanonical, but also fails if that would leave out an unknown field.
func AppendWhole(b []byte, m proto.Message) ([]byte, error) {
	e := canonicalEncoder{buf: b}
	out, err := e.encode(m)
	if e.unknownIn != "" {
		number, _, _ := protowire.ConsumeTag(e.unknown)
		return b, fmt.Errorf("%s has the unknown field %d", e.unknownIn, number)
	}
	return out, err
}

// canonicalEncoder reads the generated structs directly, in one pass. Each small write is encoded three times while
// all writers wait, and that takes several times as long with package reflect or with the library.
type canonicalEncoder struct {
	buf     []byte
	invalid protoreflect.FullName // a string field that is not valid UTF-8

	unknownIn protoreflect.FullName // a message that has unknown fields
	unknown   []byte                // those fields
}

func (e *canonicalEncoder) encode(m proto.Message) ([]byte, error) {
	before := e.buf
	if pointer := reflect.ValueOf(m); !pointer.IsNil() {
		e.fields(layoutOf(pointer.Type()), pointer.UnsafePointer())
	}
	if e.invalid != "" {
		return before, fmt.Errorf("the field %s is not valid UTF-8", e.invalid)
	}
	return e.buf, nil
}

// fields appends the fields of a generated struct.
func (e *canonicalEncoder) fields(l *layout, generated unsafe.Pointer) {
	if unknown := *(*[]byte)(unsafe.Add(generated, l.unknownOffset)); len(unknown) > 0 {
		e.unknownIn = l.name
		e.unknown = unknown
	}
	for i := range l.fields {
		f := &l.fields[i]
		if f.isEmpty(generated) {
			continue
		}
		switch p := unsafe.Add(generated, f.offset); f.form {
		case plain:
			e.field(f, p)
		case pointed:
			e.field(f, *(*unsafe.Pointer)(p))
		// All members of a oneof share one field of the struct. Only the one whose wrapper it holds is encoded, even if
		// zero. The value is the wrapper's only field.
		case member:
			if held := (*interfaceWords)(p); held.table == f.wrapper && held.data != nil {
				e.field(f, held.data)
			}
		case list:
			e.list(f, *(*[]byte)(p))
		case entries:
			e.entries(f, reflect.NewAt(f.goType, p).Elem())
		}
	}
}

// list appends a repeated field. items has the address and the length of its slice, but not the type.
func (e *canonicalEncoder) list(f *structField, items []byte) {
	first := unsafe.Pointer(unsafe.SliceData(items)) //nolint:gosec // only the elements of the slice are read
	size := int(f.goType.Elem().Size())
	if f.wire == protowire.BytesType {
		for i := range len(items) {
			e.field(f, unsafe.Add(first, i*size))
		}
		return
	}
	start := e.begin(f.number)
	for i := range len(items) {
		e.number(f, unsafe.Add(first, i*size))
	}
	e.end(start)
}

func (e *canonicalEncoder) entries(f *structField, m reflect.Value) {
	keys := m.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int {
		switch {
		case a.Kind() == reflect.String:
			return cmp.Compare(a.String(), b.String())
		case a.CanInt():
			return cmp.Compare(a.Int(), b.Int())
		case a.CanUint():
			return cmp.Compare(a.Uint(), b.Uint())
		}
		return cmp.Compare(protowire.EncodeBool(a.Bool()), protowire.EncodeBool(b.Bool()))
	})
	// The entries of a map have no address, so each is copied.
	key := reflect.New(f.goType.Key())
	value := reflect.New(f.goType.Elem())
	for _, k := range keys {
		key.Elem().Set(k)
		value.Elem().Set(m.MapIndex(k))
		start := e.begin(f.number)
		e.field(&f.entry[0], key.UnsafePointer())
		e.field(&f.entry[1], value.UnsafePointer())
		e.end(start)
	}
}

// field appends the value at p with its tag.
func (e *canonicalEncoder) field(f *structField, p unsafe.Pointer) {
	if f.kind == protoreflect.MessageKind {
		start := e.begin(f.number)
		if generated := *(*unsafe.Pointer)(p); generated != nil { // a nil pointer is an empty message
			e.fields(f.nested(), generated)
		}
		e.end(start)
		return
	}
	e.buf = protowire.AppendTag(e.buf, f.number, f.wire)
	switch f.kind {
	case protoreflect.StringKind:
		if !utf8.ValidString(*(*string)(p)) {
			e.invalid = f.name
		}
		e.buf = protowire.AppendString(e.buf, *(*string)(p))
	case protoreflect.BytesKind:
		e.buf = protowire.AppendBytes(e.buf, *(*[]byte)(p))
	default:
		e.number(f, p)
	}
}

// number appends the number, bool or enum value at p.
func (e *canonicalEncoder) number(f *structField, p unsafe.Pointer) {
	switch f.kind {
	case protoreflect.Uint64Kind, protoreflect.Int64Kind:
		e.buf = protowire.AppendVarint(e.buf, *(*uint64)(p))
	case protoreflect.Uint32Kind:
		e.buf = protowire.AppendVarint(e.buf, uint64(*(*uint32)(p)))
	case protoreflect.Int32Kind, protoreflect.EnumKind: // sign-extended to 64 bits, as protobuf requires
		e.buf = protowire.AppendVarint(e.buf, uint64(*(*int32)(p)))
	case protoreflect.BoolKind:
		e.buf = protowire.AppendVarint(e.buf, protowire.EncodeBool(*(*bool)(p)))
	case protoreflect.Sint32Kind:
		e.buf = protowire.AppendVarint(e.buf, protowire.EncodeZigZag(int64(*(*int32)(p))))
	case protoreflect.Sint64Kind:
		e.buf = protowire.AppendVarint(e.buf, protowire.EncodeZigZag(*(*int64)(p)))
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		e.buf = protowire.AppendFixed32(e.buf, *(*uint32)(p))
	default:
		e.buf = protowire.AppendFixed64(e.buf, *(*uint64)(p))
	}
}

// begin starts a field whose length is not known yet, and returns the offset of its content.
func (e *canonicalEncoder) begin(number protowire.Number) int {
	e.buf = append(protowire.AppendTag(e.buf, number, protowire.BytesType), 0)
	return len(e.buf)
}

// end fills in the length. begin has reserved one byte for it, so longer content must move.
func (e *canonicalEncoder) end(start int) {
	if bytes := len(e.buf) - start; bytes < 0x80 {
		e.buf[start-1] = byte(bytes)
		return
	}
	var scratch [10]byte
	length := protowire.AppendVarint(scratch[:0], uint64(len(e.buf)-start))
	e.buf = slices.Replace(e.buf, start-1, start, length...)
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	}
	return protowire.VarintType
}
