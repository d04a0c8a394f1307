package messages

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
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
	if pointer := reflect.ValueOf(m); !pointer.IsNil() {
		e.fields(layoutOf(pointer), pointer)
	}
	if e.invalid != "" {
		return b, fmt.Errorf("the field %s is not valid UTF-8", e.invalid)
	}
	return e.buf, nil
}

// canonicalEncoder reads the generated structs directly, which is several times faster than protoreflect.
type canonicalEncoder struct {
	buf     []byte
	invalid protoreflect.FullName // a string field that is not valid UTF-8
}

// structField is a field of a message, and its place in the generated struct.
type structField struct {
	name    protoreflect.FullName
	number  protowire.Number
	kind    protoreflect.Kind
	index   int           // in the struct
	wrapper reflect.Type  // of a member of a oneof: the type that the struct's field then holds
	list    bool          // it is repeated, and not a map
	present bool          // it has presence, so a zero value is encoded
	entry   []structField // of a map: its key and its value

	// The struct's field is empty if the bytes at this offset are zero. They are a number, a pointer, or a length.
	probeOffset, probeBytes uintptr
	nested                  *atomic.Pointer[[]structField] // the layout of its messages, once one was encoded
}

// locate sets the position of the field in a struct.
func (f *structField) locate(generated reflect.Type, index int) {
	const word = unsafe.Sizeof(uintptr(0))
	member := generated.Field(index)
	f.index = index
	f.probeOffset = member.Offset
	f.probeBytes = min(member.Type.Size(), 8)
	switch member.Type.Kind() {
	case reflect.String, reflect.Slice:
		f.probeBytes = word
		// The length follows the pointer. Optional bytes are present even if empty, so their pointer counts.
		if !f.present {
			f.probeOffset += word
		}
	case reflect.Interface:
		f.probeBytes = word
	}
}

// isEmpty reports whether the field of a struct is zero, nil or of length 0. Most fields of a row are, and reflection
// would take longer to skip them than to encode the others.
func (f *structField) isEmpty(generated unsafe.Pointer) bool {
	switch probe := unsafe.Add(generated, f.probeOffset); f.probeBytes {
	case 1:
		return *(*uint8)(probe) == 0
	case 4:
		return *(*uint32)(probe) == 0
	default:
		return *(*uint64)(probe) == 0
	}
}

// layouts caches the results of layoutOf by the type of the message.
var layouts sync.Map

// layoutOf returns the fields of a message, in ascending order of their numbers.
func layoutOf(message reflect.Value) []structField {
	if cached, found := layouts.Load(message.Type()); found {
		return cached.([]structField)
	}
	sample := message.Interface().(proto.Message).ProtoReflect().New()
	generated := reflect.ValueOf(sample.Interface()).Elem()
	indexes := map[string]int{} // by the number of a field, or the name of a oneof
	for i := range generated.NumField() {
		tag := generated.Type().Field(i).Tag
		if parts := strings.Split(tag.Get("protobuf"), ","); len(parts) > 1 {
			indexes[parts[1]] = i
		} else if oneof := tag.Get("protobuf_oneof"); oneof != "" {
			indexes[oneof] = i
		}
	}
	declared := sample.Descriptor().Fields()
	layout := make([]structField, declared.Len())
	for i := range layout {
		d := declared.Get(i)
		f := describeField(d)
		f.locate(generated.Type(), indexes[strconv.Itoa(int(d.Number()))])
		if oneof := d.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
			f.locate(generated.Type(), indexes[string(oneof.Name())])
			// The struct does not name the wrapper type of a oneof member. Set the member, and read the type that
			// results.
			sample.Set(d, sample.NewField(d))
			f.wrapper = generated.Field(f.index).Elem().Type()
		}
		layout[i] = f
	}
	slices.SortFunc(layout, func(a, b structField) int { return cmp.Compare(a.number, b.number) })
	layouts.Store(message.Type(), layout)
	return layout
}

func describeField(d protoreflect.FieldDescriptor) structField {
	f := structField{name: d.FullName(), number: d.Number(), kind: d.Kind(), list: d.IsList(), present: d.HasPresence()}
	f.nested = new(atomic.Pointer[[]structField])
	if d.IsMap() {
		f.entry = []structField{describeField(d.MapKey()), describeField(d.MapValue())}
	}
	return f
}

// message appends the content of a field that is a message. A nil pointer is an empty message.
func (e *canonicalEncoder) message(f *structField, pointer reflect.Value) {
	if pointer.IsNil() {
		return
	}
	layout := f.nested.Load()
	if layout == nil {
		layout = new(layoutOf(pointer))
		f.nested.Store(layout)
	}
	e.fields(*layout, pointer)
}

// fields appends the fields of a pointer to a generated struct.
func (e *canonicalEncoder) fields(layout []structField, pointer reflect.Value) {
	generated := pointer.Elem()
	address := pointer.UnsafePointer()
	for i := range layout {
		f := &layout[i]
		if f.isEmpty(address) {
			continue
		}
		switch v := generated.Field(f.index); {
		// All members of a oneof share one field of the struct. Only the one whose wrapper it holds is encoded, even if
		// zero.
		case f.wrapper != nil:
			if v.Elem().Type() == f.wrapper && !v.Elem().IsNil() {
				e.field(f, v.Elem().Elem().Field(0))
			}
		case f.entry != nil:
			e.entries(f, v)
		case f.list:
			e.list(f, v)
		default:
			e.field(f, v)
		}
	}
}

func (e *canonicalEncoder) list(f *structField, items reflect.Value) {
	if wireType(f.kind) == protowire.BytesType {
		for i := range items.Len() {
			e.field(f, items.Index(i))
		}
	} else if items.Len() > 0 {
		start := e.begin(f.number)
		for i := range items.Len() {
			e.number(f.kind, items.Index(i))
		}
		e.end(start)
	}
}

func (e *canonicalEncoder) entries(f *structField, m reflect.Value) {
	if m.Len() == 0 {
		return
	}
	keys := m.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int {
		switch {
		case a.Kind() == reflect.String:
			return cmp.Compare(a.String(), b.String())
		case a.CanInt():
			return cmp.Compare(a.Int(), b.Int())
		}
		return cmp.Compare(numberBits(f.entry[0].kind, a), numberBits(f.entry[0].kind, b))
	})
	for _, key := range keys {
		start := e.begin(f.number)
		e.field(&f.entry[0], key)
		e.field(&f.entry[1], m.MapIndex(key))
		e.end(start)
	}
}

// field appends one value with its tag.
func (e *canonicalEncoder) field(f *structField, v reflect.Value) {
	if f.kind == protoreflect.MessageKind {
		start := e.begin(f.number)
		e.message(f, v)
		e.end(start)
		return
	}
	v = reflect.Indirect(v) // an optional scalar is a pointer
	e.buf = protowire.AppendTag(e.buf, f.number, wireType(f.kind))
	switch f.kind {
	case protoreflect.StringKind:
		if !utf8.ValidString(v.String()) {
			e.invalid = f.name
		}
		e.buf = protowire.AppendString(e.buf, v.String())
	case protoreflect.BytesKind:
		e.buf = protowire.AppendBytes(e.buf, v.Bytes())
	default:
		e.number(f.kind, v)
	}
}

func (e *canonicalEncoder) number(kind protoreflect.Kind, v reflect.Value) {
	switch bits := numberBits(kind, v); wireType(kind) {
	case protowire.Fixed32Type:
		e.buf = protowire.AppendFixed32(e.buf, uint32(bits))
	case protowire.Fixed64Type:
		e.buf = protowire.AppendFixed64(e.buf, bits)
	default:
		e.buf = protowire.AppendVarint(e.buf, bits)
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

// numberBits returns a number, a bool or an enum value as it is on the wire.
func numberBits(kind protoreflect.Kind, v reflect.Value) uint64 {
	switch kind {
	case protoreflect.BoolKind:
		return protowire.EncodeBool(v.Bool())
	case protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.Fixed32Kind, protoreflect.Fixed64Kind:
		return v.Uint()
	case protoreflect.Sint32Kind, protoreflect.Sint64Kind:
		return protowire.EncodeZigZag(v.Int())
	case protoreflect.FloatKind:
		return uint64(math.Float32bits(float32(v.Float())))
	case protoreflect.DoubleKind:
		return math.Float64bits(v.Float())
	}
	// Signed integers and enum values are sign-extended to 64 bits, as protobuf requires.
	return uint64(v.Int())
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
