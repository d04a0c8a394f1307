package messagetest

import (
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// KindOf names the kind of a command and its action, such as "put_file", "change_link/ack" or
// "change_version/DELETE".
func KindOf(cmd proto.Message) string {
	m := cmd.ProtoReflect()
	if action := m.Descriptor().Fields().ByName("action"); action != nil {
		if value := action.Enum().Values().ByNumber(m.Get(action).Enum()); value != nil {
			return string(value.Name())
		}
	}
	kinds := m.Descriptor().Oneofs().ByName("kind")
	if kinds == nil || m.WhichOneof(kinds) == nil {
		return ""
	}
	kind := m.WhichOneof(kinds)
	if kind.Message() == nil {
		return string(kind.Name())
	}
	return strings.TrimSuffix(string(kind.Name())+"/"+KindOf(m.Get(kind).Message().Interface()), "/")
}

// AllKinds returns every result of KindOf for valid messages of a type, which may be nil.
func AllKinds(m protoreflect.MessageDescriptor) (all []string) {
	if m == nil {
		return []string{""}
	}
	if action := m.Fields().ByName("action"); action != nil {
		// The first value is the unspecified action, which no valid message has.
		for i := 1; i < action.Enum().Values().Len(); i++ {
			all = append(all, string(action.Enum().Values().Get(i).Name()))
		}
		return all
	}
	kinds := m.Oneofs().ByName("kind")
	if kinds == nil {
		return []string{""}
	}
	for i := range kinds.Fields().Len() {
		kind := kinds.Fields().Get(i)
		for _, action := range AllKinds(kind.Message()) {
			all = append(all, strings.TrimSuffix(string(kind.Name())+"/"+action, "/"))
		}
	}
	return all
}

// SetKind gives an empty message a kind that AllKinds has returned for its type.
func SetKind(m protoreflect.Message, kind string) {
	name, rest, _ := strings.Cut(kind, "/")
	if action := m.Descriptor().Fields().ByName("action"); action != nil {
		m.Set(action, protoreflect.ValueOfEnum(action.Enum().Values().ByName(protoreflect.Name(name)).Number()))
		return
	}
	switch field := m.Descriptor().Fields().ByName(protoreflect.Name(name)); {
	// The name is empty, because this type of message has no further kinds.
	case field == nil:
	case field.Message() != nil:
		SetKind(m.Mutable(field).Message(), rest)
	default:
		m.Set(field, field.Default())
	}
}
