package messagetest

import (
	"math"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Choices turns the input of a fuzzer into decisions, so that a small change of the input changes one decision.
type Choices struct{ rest []byte }

// NewChoices returns the decisions of an input.
func NewChoices(input []byte) *Choices { return &Choices{input} }

// Done reports whether the input is used up. All further choices are 0.
func (c *Choices) Done() bool { return len(c.rest) == 0 }

// Of returns a number below n.
func (c *Choices) Of(n int) (choice int) {
	// It consumes only as many bytes as n needs.
	for reach := 1; reach < n && !c.Done(); reach <<= 8 {
		choice = choice<<8 | int(c.rest[0])
		c.rest = c.rest[1:]
	}
	return choice % n
}

func pick[T any](c *Choices, from []T) T { return from[c.Of(len(from))] }

// Mutator changes messages of any type. It draws from the edges of each type of field, and from the values of valid
// messages, so that a mutant often names things that exist.
type Mutator struct {
	byField map[protoreflect.FieldDescriptor][]protoreflect.Value
	byType  map[protoreflect.MessageDescriptor][]protoreflect.Message
	texts   []string
	numbers []uint64
}

// NewMutator returns a Mutator that has learned nothing.
func NewMutator() *Mutator {
	return &Mutator{
		byField: map[protoreflect.FieldDescriptor][]protoreflect.Value{},
		byType:  map[protoreflect.MessageDescriptor][]protoreflect.Message{},
		texts:   []string{""}, numbers: []uint64{0},
	}
}

// Learn remembers the values in a valid message, which must not change afterwards.
func (u *Mutator) Learn(valid proto.Message) {
	m := valid.ProtoReflect()
	u.byType[m.Descriptor()] = append(u.byType[m.Descriptor()], m)
	for _, f := range fieldsOf(m, true) {
		switch {
		case f.IsMap():
		case f.IsList():
			for i := range m.Get(f).List().Len() {
				u.learnValue(f, m.Get(f).List().Get(i))
			}
		default:
			u.learnValue(f, m.Get(f))
		}
	}
}

func (u *Mutator) learnValue(f protoreflect.FieldDescriptor, v protoreflect.Value) {
	u.byField[f] = append(u.byField[f], v)
	switch x := v.Interface().(type) {
	case protoreflect.Message:
		u.Learn(x.Interface())
	case string:
		u.texts = append(u.texts, x)
	case uint64:
		u.numbers = append(u.numbers, x)
	}
}

// fieldsOf returns the fields of a message in a fixed order, which Range does not have.
func fieldsOf(m protoreflect.Message, onlySet bool) (fields []protoreflect.FieldDescriptor) {
	for i := range m.Descriptor().Fields().Len() {
		if f := m.Descriptor().Fields().Get(i); !onlySet || m.Has(f) {
			fields = append(fields, f)
		}
	}
	return fields
}

// Build fills an empty message: as a copy of a valid one, or field by field.
func (u *Mutator) Build(m protoreflect.Message, c *Choices) {
	if valid := u.byType[m.Descriptor()]; len(valid) > 0 && c.Of(8) < 7 {
		proto.Merge(m.Interface(), pick(c, valid).Interface())
		return
	}
	for _, f := range fieldsOf(m, false) {
		if c.Of(2) == 1 {
			u.change(m, f, c)
		}
	}
}

// Mutate changes one field of a message, at any depth.
func (u *Mutator) Mutate(m protoreflect.Message, c *Choices) {
	fields := fieldsOf(m, c.Of(2) == 0)
	if len(fields) == 0 {
		return
	}
	switch f, choice := pick(c, fields), c.Of(8); {
	case choice == 0:
		m.Clear(f)
	// Replace the value in two of eight cases, and always if there is no nested message to descend into.
	case choice < 3 || f.Message() == nil || f.IsMap() || !m.Has(f):
		u.change(m, f, c)
	case f.IsList():
		list := m.Mutable(f).List()
		u.Mutate(list.Get(c.Of(list.Len())).Message(), c)
	default:
		u.Mutate(m.Mutable(f).Message(), c)
	}
}

// change gives a field another value, or changes the items of a list or a map.
func (u *Mutator) change(m protoreflect.Message, f protoreflect.FieldDescriptor, c *Choices) {
	switch {
	case f.IsMap():
		entries := m.Mutable(f).Map()
		key := u.value(f.MapKey(), f.MapKey().Default(), c).MapKey()
		entries.Set(key, u.value(f.MapValue(), entries.NewValue(), c))
	case !f.IsList() && f.Message() != nil:
		m.Set(f, u.value(f, m.NewField(f), c))
	case !f.IsList():
		m.Set(f, u.value(f, m.Get(f), c))
	default:
		u.changeList(m.Mutable(f).List(), f, c)
	}
}

func (u *Mutator) changeList(list protoreflect.List, f protoreflect.FieldDescriptor, c *Choices) {
	if list.Len() == 0 {
		list.Append(u.value(f, list.NewElement(), c))
		return
	}
	switch at := c.Of(list.Len()); c.Of(5) {
	case 0:
		list.Truncate(at)
	case 1:
		list.Set(at, u.value(f, list.NewElement(), c))
	case 2:
		list.Append(u.value(f, list.NewElement(), c))
	case 3:
		first := list.Get(0)
		list.Set(0, list.Get(at))
		list.Set(at, first)
	default:
		// Repeat an item: usually once, and sometimes often enough to make a long list.
		for range pick(c, []int{1, 1, 1, 2, 70, 1100}) {
			item := list.Get(at)
			if f.Message() != nil {
				item = protoreflect.ValueOfMessage(proto.Clone(item.Message().Interface()).ProtoReflect())
			}
			list.Append(item)
		}
	}
}

var (
	edgeNumbers = []uint64{
		0, 1, 2, 3, 4, 7, 255, 1 << 16, 1 << 23, math.MaxInt32, 1 << 31, math.MaxUint32, 1 << 32, 1 << 40, 1 << 53,
		1<<62 - 1, 1 << 62, math.MaxInt64, 1 << 63, math.MaxUint64 - 1, math.MaxUint64,
	}
	edgeFloats = []float64{0, 0.5, 1, -1, 1e300, math.Inf(1), math.NaN()}
	edgeTexts  = []string{
		"", "/", "a", "/a", "..", "\x00", "\x01", "é", "\xff", "\U0010ffff", "_tiercel",
		strings.Repeat("é", 500), "x" + strings.Repeat("é", 600), strings.Repeat("x", 100_000),
	}
)

// value returns one value for a field. old is its present value, or an empty message to fill.
func (u *Mutator) value(f protoreflect.FieldDescriptor, old protoreflect.Value, c *Choices) protoreflect.Value {
	if f.Message() != nil {
		if c.Of(4) > 0 {
			u.Build(old.Message(), c)
		}
		if f.Message() == f.ContainingMessage() { // a recursive field
			for inner, depth := old.Message(), c.Of(4); depth > 0; depth-- {
				inner = inner.Mutable(f).Message()
			}
		}
		return old
	}
	if valid := u.byField[f]; len(valid) > 0 && c.Of(3) == 0 {
		return pick(c, valid)
	}
	switch x := old.Interface().(type) {
	case bool:
		return protoreflect.ValueOfBool(!x)
	case protoreflect.EnumNumber:
		values := f.Enum().Values()
		if i := c.Of(values.Len() + 1); i < values.Len() {
			return protoreflect.ValueOfEnum(values.Get(i).Number())
		}
		// The extra choice gives a value that the enum does not define.
		return protoreflect.ValueOfEnum(-1)
	case float32:
		return protoreflect.ValueOfFloat32(float32(pick(c, edgeFloats)))
	case float64:
		return protoreflect.ValueOfFloat64(pick(c, edgeFloats))
	case string:
		return scalar(f, u.text(x, c), 0)
	case []byte:
		return scalar(f, u.text(string(x), c), 0)
	case int32, int64:
		return scalar(f, "", u.number(uint64(old.Int()), c))
	}
	return scalar(f, "", u.number(old.Uint(), c))
}

func (u *Mutator) text(old string, c *Choices) string {
	switch c.Of(5) {
	case 0:
		return pick(c, edgeTexts)
	case 1:
		return old[:c.Of(len(old)+1)]
	case 2:
		at := c.Of(len(old) + 1)
		return old[:at] + pick(c, edgeTexts) + old[at:]
	case 3:
		return old + pick(c, u.texts)
	}
	return pick(c, u.texts)
}

func (u *Mutator) number(old uint64, c *Choices) uint64 {
	switch c.Of(4) {
	case 0:
		return old + 1
	case 1:
		return old - 1
	case 2:
		return pick(c, u.numbers)
	}
	return pick(c, edgeNumbers)
}
