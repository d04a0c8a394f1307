package core

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/cluster/model"
)

// object is a message in the form of JSON. Its text is stored in rows, so protojson, whose output differs between
// builds, cannot be used.
type object map[string]any

// publicFields returns the fields of a message that are set and may be logged: all, or only those that are listed.
// Secrets, their hashes and fingerprints have the types bytes and fixed64, so it omits all fields of these types.
func publicFields(m protoreflect.Message, only []string) object {
	out := object{}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		// The empty cases omit a field.
		switch name := string(field.Name()); {
		case !m.Has(field), only != nil && !slices.Contains(only, name):
		case field.Kind() == protoreflect.BytesKind, field.Kind() == protoreflect.Fixed64Kind:
		case name == "author", field.IsMap(): // the record names the author, and no configuration is a map
		case field.IsList():
			list := m.Get(field).List()
			items := make([]any, list.Len())
			for j := range items {
				items[j] = publicValue(field, list.Get(j))
			}
			out[name] = items
		default:
			out[name] = publicValue(field, m.Get(field))
		}
	}
	return out
}

func publicValue(field protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch {
	case field.Message() != nil:
		return publicFields(v.Message(), nil)
	case field.FullName() == "tiercel.v1.AccessGrant.actions":
		return model.Actions(v.Uint()).String()
	case field.Enum() != nil && field.Enum().Values().ByNumber(v.Enum()) != nil:
		return field.Enum().Values().ByNumber(v.Enum()).Name()
	}
	return v.Interface()
}

// difference returns the parts in which two objects differ, as JSON. The text of a nil object is "".
func difference(a, b object) (before, after string) {
	removeCommon(a, b)
	if a != nil {
		before = asJSON(a)
	}
	if b != nil {
		after = asJSON(b)
	}
	return before, after
}

// removeCommon removes equal fields from both objects, and equal items from the beginning and the end of their lists.
func removeCommon(a, b object) {
	for _, name := range slices.Sorted(maps.Keys(a)) {
		if b[name] == nil {
			continue
		}
		if asJSON(a[name]) == asJSON(b[name]) {
			delete(a, name)
			delete(b, name)
		}
		// A field that was just deleted is nil here, and matches no case.
		switch x := a[name].(type) {
		case object:
			y, _ := b[name].(object)
			removeCommon(x, y)
		case []any:
			y, _ := b[name].([]any)
			for len(x) > 0 && len(y) > 0 && asJSON(x[0]) == asJSON(y[0]) {
				x = x[1:]
				y = y[1:]
			}
			for len(x) > 0 && len(y) > 0 && asJSON(x[len(x)-1]) == asJSON(y[len(y)-1]) {
				x = x[:len(x)-1]
				y = y[:len(y)-1]
			}
			a[name] = x
			b[name] = y
		}
	}
}

func asJSON(value any) string {
	var text strings.Builder
	out := json.NewEncoder(&text)
	out.SetEscapeHTML(false)
	_ = out.Encode(value) // it fails only for numbers that are not finite, which no setting accepts
	return strings.TrimSpace(text.String())
}
