package parse

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"
	"slices"
	"strings"
)

// maxTreeDepth bounds the nesting of a JSON document.
const maxTreeDepth = 8

// Decoder is the strict reader of all JSON in REST requests. It refuses what encoding/json lets pass: duplicate fields,
// invalid Unicode and text after the document. It reads token by token, so that a large body of the wrong shape is
// refused before it takes memory.
type Decoder struct{ in *jsontext.Decoder }

// FieldReader reads the value of one field, or refuses the field.
type FieldReader func(d Decoder, key string) (any, error)

// DecodeJSON reads a body that is exactly one JSON object.
func DecodeJSON(body []byte, read FieldReader) (Object, error) {
	// jsontext reads a bytes.Buffer in place. Fields finds duplicates, in the map that it fills anyway.
	d := Decoder{jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true))}
	if !d.Opens('{') {
		return nil, BadJSON("the body must be one JSON object")
	}
	obj, err := d.Fields(read)
	if err != nil {
		return nil, err
	}
	if _, err := d.in.ReadToken(); err != io.EOF {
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

// FieldsWithList is PlainFields with one further field, which may be a list.
func FieldsWithList(list string, plain ...string) FieldReader {
	others := PlainFields(append([]string{list}, plain...)...)
	return func(d Decoder, key string) (any, error) {
		if key == list {
			return d.value(1)
		}
		return others(d, key)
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

// Token returns the next JSON token, in the types of encoding/json. A number is a json.Number.
func (d Decoder) Token() (json.Token, error) {
	t, err := d.in.ReadToken()
	if err != nil {
		if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
			why := syntax.Err.Error()
			// jsontext quotes the offending part of a string in its message. Cut the message before that quote.
			if quote := strings.IndexAny(why, "`\""); quote > 0 && strings.HasSuffix(why, " in string") {
				why = why[:quote-1] // the string may be a secret
			}
			return nil, BadJSON("the body is not valid JSON near byte %d: %s", syntax.ByteOffset, why)
		}
		return nil, BadJSON("the body is not valid JSON near byte %d", d.in.InputOffset())
	}
	switch kind := t.Kind(); kind {
	case jsontext.KindNull:
		return nil, nil
	case jsontext.KindTrue, jsontext.KindFalse:
		return t.Bool(), nil
	case jsontext.KindString:
		return t.String(), nil
	case jsontext.KindNumber:
		return json.Number(t.String()), nil
	default:
		return json.Delim(kind), nil
	}
}

// Opens reads one token and reports whether it is the given bracket.
func (d Decoder) Opens(bracket json.Delim) bool {
	t, err := d.in.ReadToken()
	return err == nil && json.Delim(t.Kind()) == bracket
}

// More reports whether the open list or object has another member. It is true before invalid text, so that the next
// read returns the error.
func (d Decoder) More() bool {
	kind := d.in.PeekKind()
	return kind != jsontext.KindEndArray && kind != jsontext.KindEndObject
}

// Each calls read for each member of an open list or object, and then reads the closing bracket.
func (d Decoder) Each(read func() error) error {
	for d.More() {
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
