package decode

import (
	"errors"
	"fmt"
)

// Limits bounds the shape of a document.
type Limits struct {
	Depth int // of objects and arrays, or of elements
	Items int // values inside of objects and arrays, or elements
}

var (
	// Small is for tokens, policies, settings and other documents that people write.
	Small = Limits{Depth: 100, Items: 1 << 16}
	// Large is for listings, and for files that grow with the cluster.
	Large = Limits{Depth: 100, Items: 1 << 20}
)

// ErrTooComplex is wrapped by the error for a document that exceeds its limits. The document may be well-formed.
var ErrTooComplex = errors.New("the document is too complex")

func (l Limits) check(depth, items int) error {
	switch {
	case depth > l.Depth:
		return fmt.Errorf("%w: it is nested more than %d deep", ErrTooComplex, l.Depth)
	case items > l.Items:
		return fmt.Errorf("%w: it has more than %d items", ErrTooComplex, l.Items)
	}
	return nil
}
