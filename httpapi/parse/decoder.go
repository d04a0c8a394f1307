package parse

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strconv"
	"unicode/utf8"
)

// maxTreeDepth bounds the nesting of a JSON document.
const maxTreeDepth = 8

// Decoder is the strict reader of all JSON in REST requests. It refuses what encoding/json lets pass: duplicate fields,
// invalid Unicode and text after the document. It reads token by token, so that a large body of the wrong shape is
// refused before it takes memory.
type Decoder struct{ In *json.Decoder }

// FieldReader reads the value of one field, or refuses the field.
type FieldReader func(d Decoder, key string) (any, error)

// DecodeJSON reads a body that is exactly one JSON object.
func DecodeJSON(body []byte, read FieldReader) (Object, error) {
	if !utf8.Valid(body) || loneSurrogate(body) {
		return nil, BadJSON("the body is not valid UTF-8 JSON")
	}
	d := Decoder{json.NewDecoder(bytes.NewReader(body))}
	d.In.UseNumber()
	if !d.Opens('{') {
		return nil, BadJSON("the body must be one JSON object")
	}
	obj, err := d.Fields(read)
	if err != nil {
		return nil, err
	}
	if _, err := d.In.Token(); err != io.EOF {
		return nil, BadJSON("the body has data after its JSON object")
	}
	return obj, nil
}

// DecodeObject reads a flat object with known fields.
func DecodeObject(body []byte, known ...string) (Object, error) {
	return DecodeJSON(body, PlainFields(known...))
}

// DecodeTree reads an object with any fields, which may be nested.
func DecodeTree(body []byte) (Object, error) { return DecodeJSON(body, anyFields(1)) }

// PlainFields refuses unknown fields, lists and objects.
func PlainFields(known ...string) FieldReader {
	return func(d Decoder, key string) (any, error) {
		if !slices.Contains(known, key) {
			return nil, ErrUnknownField(key, known...)
		}
		value, err := d.Token()
		if _, nested := value.(json.Delim); nested {
			return nil, BadJSON("the field %q must be a plain value", key)
		}
		return value, err
	}
}

// anyFields accepts every field of an object at the given depth.
func anyFields(depth int) FieldReader {
	return func(d Decoder, _ string) (any, error) { return d.value(depth) }
}

// ErrUnknownField returns the error for an unknown JSON field, with a suggestion from known.
func ErrUnknownField(key string, known ...string) error {
	return BadJSON("unknown field %q%s", Clip(key), Suggest(key, known))
}

// Token returns the next JSON token.
func (d Decoder) Token() (json.Token, error) {
	t, err := d.In.Token()
	if err != nil {
		return nil, BadJSON("the body is not valid JSON near byte %d", d.In.InputOffset())
	}
	return t, nil
}

// Opens reads one token and reports whether it is the given bracket.
func (d Decoder) Opens(bracket json.Delim) bool {
	t, err := d.In.Token()
	return err == nil && t == bracket
}

// Each calls read for each member of an open list or object, and then reads the closing bracket.
func (d Decoder) Each(read func() error) error {
	for d.In.More() {
		if err := read(); err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}

// Fields reads an object whose opening brace has been read.
func (d Decoder) Fields(read FieldReader) (Object, error) {
	obj := Object{}
	return obj, d.Each(func() error {
		t, err := d.Token()
		if err != nil {
			return err
		}
		key, _ := t.(string) // any other token is a syntax error here
		if _, twice := obj[key]; twice {
			return BadJSON("the field %q is given twice", Clip(key))
		}
		obj[key], err = read(d, key)
		return err
	})
}

// value reads a value of any shape.
func (d Decoder) value(depth int) (any, error) {
	t, err := d.Token()
	switch bracket, nested := t.(json.Delim); {
	case !nested:
		return t, err
	case depth >= maxTreeDepth:
		return nil, BadJSON("the body is nested deeper than %d levels", maxTreeDepth)
	case bracket == '{':
		return d.Fields(anyFields(depth + 1))
	}
	list := []any{}
	err = d.Each(func() error {
		item, err := d.value(depth + 1)
		list = append(list, item)
		return err
	})
	return list, err
}

// loneSurrogate reports whether JSON text escapes half a UTF-16 pair.
func loneSurrogate(s []byte) bool {
	for i := 0; i+1 < len(s); i++ {
		if s[i] != '\\' {
			continue
		}
		if s[i+1] != 'u' {
			i++
			continue
		}
		unit, ok := utf16Escape(s[i:])
		if i += 5; !ok || unit < 0xd800 || unit > 0xdfff {
			continue
		}
		if low, ok := utf16Escape(s[min(i+1, len(s)):]); unit > 0xdbff || !ok || low < 0xdc00 || low > 0xdfff {
			return true
		}
		i += 6
	}
	return false
}

// utf16Escape reads \uXXXX at the start of s.
func utf16Escape(s []byte) (uint64, bool) {
	if len(s) < 6 || s[0] != '\\' || s[1] != 'u' {
		return 0, false
	}
	unit, err := strconv.ParseUint(string(s[2:6]), 16, 16)
	return unit, err == nil
}
