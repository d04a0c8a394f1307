package decode

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
)

// The library reads a tag with all its attributes as one token, so their limits come before any count of tokens.
const (
	maxAttributes = 8
	maxTagBytes   = 32 << 10 // of a tag and the text after it
)

// XML is xml.Unmarshal within the limits.
func (l Limits) XML(text []byte, into any) error {
	d, err := l.XMLDecoder(text)
	if err != nil {
		return err
	}
	return d.Decode(into)
}

// XMLDecoder returns a decoder for a text that is within the limits.
func (l Limits) XMLDecoder(text []byte) (*xml.Decoder, error) {
	if err := l.checkXML(text); err != nil {
		return nil, err
	}
	return xml.NewDecoder(bytes.NewReader(text)), nil
}

func (l Limits) checkXML(text []byte) error {
	// An attribute value cannot contain "<", so no tag is longer than one of these pieces.
	for tag := range bytes.SplitSeq(text, []byte("<")) {
		if len(tag) > maxTagBytes {
			return fmt.Errorf("%w: a tag and its text have more than %d bytes", ErrTooComplex, maxTagBytes)
		}
	}
	d := xml.NewDecoder(bytes.NewReader(text))
	depth := 0
	items := 0
	for {
		token, err := d.RawToken()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		switch token := token.(type) {
		case xml.EndElement:
			// RawToken does not match end tags to start tags. Surplus end tags must not buy room for deeper nesting.
			depth = max(depth-1, 0)
		case xml.StartElement:
			if len(token.Attr) > maxAttributes {
				return fmt.Errorf("%w: an element has more than %d attributes", ErrTooComplex, maxAttributes)
			}
			depth++
			items++
			if err := l.check(depth, items); err != nil {
				return err
			}
		}
	}
}
