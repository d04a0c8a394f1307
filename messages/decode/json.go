package decode

import (
	"bytes"
	"encoding/json"
	"io"
)

// JSON is json.Unmarshal within the limits.
func (l Limits) JSON(text []byte, into any) error {
	if err := l.checkJSON(text); err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// JSONDecoder returns a decoder for a text that is within the limits.
func (l Limits) JSONDecoder(text []byte) (*json.Decoder, error) {
	if err := l.checkJSON(text); err != nil {
		return nil, err
	}
	return json.NewDecoder(bytes.NewReader(text)), nil
}

// ReadJSON is JSON for the first value of a stream, which must end within maxBytes. It may read beyond that value.
func (l Limits) ReadJSON(from io.Reader, maxBytes int64, into any) error {
	var text json.RawMessage
	if err := json.NewDecoder(io.LimitReader(from, maxBytes)).Decode(&text); err != nil {
		return err
	}
	return l.JSON(text, into)
}

// checkJSON counts brackets and commas outside of strings. An empty object or array counts as if it had one item. The
// library finds syntax errors, and decodes nothing that follows one.
func (l Limits) checkJSON(text []byte) error {
	depth := 0
	items := 0
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString:
			if c == '\\' {
				i++
			}
		case c == ']' || c == '}':
			depth--
		case c == '[' || c == '{' || c == ',':
			items++
			if c != ',' {
				depth++
			}
			if err := l.check(depth, items); err != nil {
				return err
			}
		}
	}
	return nil
}
