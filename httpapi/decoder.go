package httpapi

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

// decoder is the strict reader of all JSON in REST requests. It refuses what encoding/json lets pass: duplicate fields,
// invalid Unicode and text after the document. It reads token by token, so that a large body of the wrong shape is
// refused before it takes memory.
type decoder struct{ in *json.Decoder }

// fieldReader reads the value of one field, or refuses the field.
type fieldReader func(d decoder, key string) (any, error)

// decodeJSON reads a body that is exactly one JSON object.
func decodeJSON(body []byte, read fieldReader) (object, error) {
	if !utf8.Valid(body) || loneSurrogate(body) {
		return nil, badJSON("the body is not valid UTF-8 JSON")
	}
	d := decoder{json.NewDecoder(bytes.NewReader(body))}
	d.in.UseNumber()
	if !d.opens('{') {
		return nil, badJSON("the body must be one JSON object")
	}
	obj, err := d.fields(read)
	if err != nil {
		return nil, err
	}
	if _, err := d.in.Token(); err != io.EOF {
		return nil, badJSON("the body goes on after its JSON object")
	}
	return obj, nil
}

// decodeObject reads a flat object with known fields.
func decodeObject(body []byte, known ...string) (object, error) {
	return decodeJSON(body, plainFields(known...))
}

// decodeTree reads an object with any fields, which may be nested.
func decodeTree(body []byte) (object, error) { return decodeJSON(body, anyFields(1)) }

// plainFields refuses unknown fields, lists and objects.
func plainFields(known ...string) fieldReader {
	return func(d decoder, key string) (any, error) {
		if !slices.Contains(known, key) {
			return nil, errUnknownField(key, known...)
		}
		value, err := d.token()
		if _, nested := value.(json.Delim); nested {
			return nil, badJSON("the field %q must be a plain value", key)
		}
		return value, err
	}
}

// anyFields accepts every field of an object at the given depth.
func anyFields(depth int) fieldReader {
	return func(d decoder, _ string) (any, error) { return d.value(depth) }
}

func errUnknownField(key string, known ...string) error {
	return badJSON("unknown field %q%s", clip(key), suggest(key, known))
}

func (d decoder) token() (json.Token, error) {
	t, err := d.in.Token()
	if err != nil {
		return nil, badJSON("the body is not valid JSON near byte %d", d.in.InputOffset())
	}
	return t, nil
}

// opens reads one token and reports whether it is the given bracket.
func (d decoder) opens(bracket json.Delim) bool {
	t, err := d.in.Token()
	return err == nil && t == bracket
}

// each calls read for each member of an open list or object, and then reads the closing bracket.
func (d decoder) each(read func() error) error {
	for d.in.More() {
		if err := read(); err != nil {
			return err
		}
	}
	_, err := d.token()
	return err
}

// fields reads an object whose opening brace has been read.
func (d decoder) fields(read fieldReader) (object, error) {
	obj := object{}
	return obj, d.each(func() error {
		t, err := d.token()
		if err != nil {
			return err
		}
		key, _ := t.(string) // any other token is a syntax error here
		if _, twice := obj[key]; twice {
			return badJSON("the field %q is given twice", clip(key))
		}
		obj[key], err = read(d, key)
		return err
	})
}

// value reads a value of any shape.
func (d decoder) value(depth int) (any, error) {
	t, err := d.token()
	switch bracket, nested := t.(json.Delim); {
	case !nested:
		return t, err
	case depth >= maxTreeDepth:
		return nil, badJSON("the body is nested deeper than %d levels", maxTreeDepth)
	case bracket == '{':
		return d.fields(anyFields(depth + 1))
	}
	list := []any{}
	err = d.each(func() error {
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
