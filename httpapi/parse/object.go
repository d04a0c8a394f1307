package parse

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"

	"tiercel/cluster/model"
)

// Object is a decoded JSON object. Its values are strings, json.Number, booleans, nil, objects and []any.
type Object map[string]any

// Keys returns the field names in order.
func (o Object) Keys() []string { return slices.Sorted(maps.Keys(o)) }

// Count returns a field, and reports whether it is a whole number, 0 or more.
func (o Object) Count(key string) (uint64, bool) {
	text, _ := o[key].(json.Number)
	// With 63 bits, the result also fits an int64.
	n, err := strconv.ParseUint(string(text), 10, 63)
	return n, err == nil
}

// Fields reads the fields of an object and keeps the first error, so that a handler checks only once. Absent and null
// fields give the zero value.
type Fields struct {
	Object Object
	Err    error
}

// FieldsOf takes the results of a decoder.
func FieldsOf(o Object, err error) *Fields { return &Fields{o, err} }

// Has reports whether a field is there and not null.
func (f *Fields) Has(key string) bool { return f.Object[key] != nil }

// Check keeps err if it is the first error.
func (f *Fields) Check(err error) { f.Err = cmp.Or(f.Err, err) }

// Require keeps an error with the message unless ok is true.
func (f *Fields) Require(ok bool, format string, args ...any) {
	if !ok {
		f.Check(BadJSON(format, args...))
	}
}

// Text returns a string field.
func (f *Fields) Text(key string) string {
	text, ok := f.Object[key].(string)
	f.Require(ok || !f.Has(key), "the field %q must be a string", key)
	return text
}

// Texts returns a field that is a list of strings.
func (f *Fields) Texts(key string) (texts []string) {
	list, isList := f.Object[key].([]any)
	for _, item := range list {
		if text, ok := item.(string); ok {
			texts = append(texts, text)
		}
	}
	f.Require((isList || !f.Has(key)) && len(texts) == len(list), "the field %q must be a list of strings", key)
	return texts
}

// Flag returns a boolean field.
func (f *Fields) Flag(key string) bool {
	flag, ok := f.Object[key].(bool)
	f.Require(ok || !f.Has(key), "the field %q must be true or false", key)
	return flag
}

// Count returns a field that counts something.
func (f *Fields) Count(key string) uint64 {
	n, ok := f.Object.Count(key)
	f.Require(ok || !f.Has(key), "the field %q must be a whole number, 0 or more", key)
	return n
}

// Tier returns a tier field, which must be there. It is a JSON number or the name of a tier.
func (f *Fields) Tier(key string) model.Tier {
	text, _ := f.Object[key].(string)
	if n, ok := f.Object[key].(json.Number); ok {
		text = string(n)
	} else if len(text) == 1 {
		text = "" // a number must not be quoted
	}
	tier, ok := model.ParseTier(text)
	f.Require(ok, "the field %q must be 1 (critical), 2 (important) or 3 (rebuildable)", key)
	return tier
}

// Path returns a field that must be a file path.
func (f *Fields) Path(key string, check func(string) error) string {
	path := f.Text(key)
	if err := check(path); err != nil {
		f.Check(BadJSON("the field %q: %s", key, MessageOf(err)))
	}
	return path
}

// MessageOf returns the message of err without its operation.
func MessageOf(err error) string {
	var e *model.Error
	if errors.As(err, &e) {
		return e.Message
	}
	return err.Error()
}

// BadJSON returns the error for an invalid JSON body.
func BadJSON(format string, args ...any) error {
	return model.Errorf(model.CodeInvalidArgument, "read body", format, args...)
}

// BandwidthField is the JSON field that limits the bandwidth of a job or a link.
const BandwidthField = "bandwidth_limit_bytes_per_second"
