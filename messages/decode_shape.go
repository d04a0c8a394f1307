package messages

import (
	"reflect"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// shape has the facts about a type of message that a scan needs. It is several times faster than the descriptor.
type shape struct {
	name      protoreflect.FullName
	recursive bool          // the message can contain a message of the same type
	fields    []*fieldShape // by number; nil for unused numbers
}

type fieldShape struct {
	name        protoreflect.FullName
	wire        protowire.Type // of one value
	packable    bool           // it is a list of numbers, which may also arrive as one value of BytesType
	memoryBytes int64          // allocated for each value
	message     *shape
	enum        protoreflect.EnumValueDescriptors
}

func (s *shape) field(number protowire.Number) *fieldShape {
	if int(number) >= len(s.fields) {
		return nil
	}
	return s.fields[number]
}

// shapes caches the results of shapeOf by descriptor.
var shapes sync.Map

func shapeOf(d protoreflect.MessageDescriptor) *shape {
	cached, found := shapes.Load(d)
	if !found {
		cached, _ = shapes.LoadOrStore(d, buildShape(d, map[protoreflect.MessageDescriptor]*shape{}, nil))
	}
	return cached.(*shape)
}

// buildShape returns the shape of a message. built has the shapes so far, and enclosing those that are unfinished.
// Every cycle of the schema leads back to an enclosing shape, so at least one of its messages is marked as recursive.
func buildShape(
	d protoreflect.MessageDescriptor, built map[protoreflect.MessageDescriptor]*shape, enclosing []*shape,
) *shape {
	if s := built[d]; s != nil {
		for _, outer := range enclosing {
			s.recursive = s.recursive || outer == s
		}
		return s
	}
	s := &shape{name: d.FullName()}
	built[d] = s
	for i := range d.Fields().Len() {
		field := d.Fields().Get(i)
		f := &fieldShape{name: field.FullName(), wire: wireType(field.Kind()), memoryBytes: valueBytes(field)}
		f.packable = field.IsList() && f.wire != protowire.BytesType
		if field.Message() != nil {
			f.message = buildShape(field.Message(), built, append(enclosing, s))
		}
		if field.Enum() != nil {
			f.enum = field.Enum().Values()
		}
		// fields is indexed by number, and the numbers of a message have gaps.
		for len(s.fields) <= int(field.Number()) {
			s.fields = append(s.fields, nil)
		}
		s.fields[field.Number()] = f
	}
	return s
}

// Estimates of the memory for one value. Those of lists and maps include the room into which they grow.
const (
	numberItemBytes = 16 // also for the pointer to a message
	textItemBytes   = 48
	mapEntryBytes   = 96
)

// valueBytes returns the memory that decoding allocates for each value of a field.
func valueBytes(field protoreflect.FieldDescriptor) int64 {
	switch {
	case field.IsMap():
		return mapEntryBytes
	case field.Message() != nil:
		generated, err := protoregistry.GlobalTypes.FindMessageByName(field.Message().FullName())
		if err != nil {
			panic(err) // generated code registers every message
		}
		return numberItemBytes + int64(reflect.TypeOf(generated.Zero().Interface()).Elem().Size())
	case !field.IsList():
		return 0
	case wireType(field.Kind()) == protowire.BytesType:
		return textItemBytes
	}
	return numberItemBytes
}
