package settings

import (
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/messages"
	"tiercel/messages/decode"
)

// Kind is the type of a setting's value.
type Kind string

// The kinds, and the Go type that Of and Set use for each.
const (
	Whole Kind = "whole number"  // uint64
	Share Kind = "share, 0 to 1" // float64
	Flag  Kind = "true or false" // bool
)

// Setting is one setting of a cluster.
type Setting struct {
	Key       string `json:"key"` // placement.weights.io_load
	Kind      Kind   `json:"kind"`
	About     string `json:"about"`   // one or two sentences
	Default   any    `json:"default"` // in a new cluster
	AboveZero bool   `json:"-"`       // of a share
	Feature   string `json:"-"`       // licence feature that the flag needs, or ""

	field protoreflect.FieldDescriptor
}

var all = declared()

// All lists the settings in the order in which they are shown. The list must not be changed.
func All() []Setting { return all }

// declared reads the settings from the options of the fields of messages.Settings. It runs when the program starts, so
// a faulty declaration panics in every test.
func declared() (out []Setting) {
	fields := (&messages.Settings{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		d, _ := proto.GetExtension(field.Options(), messages.E_Setting).(*messages.ClusterSetting)
		if d == nil {
			continue // the version
		}
		s := Setting{Key: d.Key, About: d.About, AboveZero: d.AboveZero, Feature: d.Feature, field: field}
		switch field.Kind() {
		case protoreflect.Uint64Kind:
			s.Kind = Whole
			s.Default = initially[uint64](d)
		case protoreflect.DoubleKind:
			s.Kind = Share
			s.Default = initially[float64](d)
		case protoreflect.BoolKind:
			s.Kind = Flag
			s.Default = initially[bool](d)
		default:
			panic(fmt.Sprintf("setting %s is declared with an unsupported type", d.Key))
		}
		out = append(out, s)
	}
	return out
}

// initially parses the default of a setting, which is declared as JSON. Without one, it returns the zero value.
func initially[T any](d *messages.ClusterSetting) (value T) {
	if d.Initially == "" {
		return value
	}
	if err := decode.Small.JSON([]byte(d.Initially), &value); err != nil {
		panic(fmt.Sprintf("setting %s is declared with the value %q: %v", d.Key, d.Initially, err))
	}
	return value
}

// Of returns the value that the setting has in m: uint64, float64 or bool.
func (s Setting) Of(m *messages.Settings) any { return m.ProtoReflect().Get(s.field).Interface() }

// Set gives the setting a value of the type of its kind in m.
func (s Setting) Set(m *messages.Settings, value any) {
	m.ProtoReflect().Set(s.field, protoreflect.ValueOf(value))
}

// Defaults returns the settings of a new cluster. From then on its log has them.
func Defaults() *messages.Settings {
	m := &messages.Settings{}
	for _, s := range all {
		s.Set(m, s.Default)
	}
	return m
}

// WrongShare names the first share in m that is not a number from 0 to 1; empty: none.
func WrongShare(m *messages.Settings) string {
	for _, s := range all {
		// The negated form also rejects NaN.
		if share, ok := s.Of(m).(float64); ok && !(share >= 0 && share <= 1) {
			return string(s.field.Name())
		}
	}
	return ""
}
