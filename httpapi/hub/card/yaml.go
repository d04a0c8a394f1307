package card

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"regexp"

	"go.yaml.in/yaml/v3"
)

// MaxBytes limits the metadata of a card, both as text and with its aliases expanded.
const MaxBytes = 1 << 20

const (
	maxIndicators = 100_000 // characters that can begin a node, which takes about 200 bytes in the parser
	maxDepth      = 32
	nodeBytes     = 8 // what a node counts toward MaxBytes, without its text
	smallBytes    = 4 << 10
	maxExpansion  = 64 // of the text, by aliases
	// At the end of each level, of which it allows libraryDepth, the library walks over the preceding comments.
	libraryDepth    = 10_000
	maxCommentSteps = 10_000_000
)

// ErrTooLarge means that metadata exceeds a limit. It may be valid.
var ErrTooLarge = errors.New("the metadata is too large or too deeply nested to be shown")

var (
	opening = regexp.MustCompile(`^---[ \t]*[\r\n]`)
	closing = regexp.MustCompile(`\n---[ \t]*(\r?\n|$)`)
)

// turn waits until the caller may parse. The caller must call done unless there is an error.
type turn func() (done func(), _ error)

// parse returns the YAML block at the start of a README.md as JSON values, or nil if there is none. It takes a turn if
// the block has aliases or more than smallBytes.
func parse(readme []byte, take turn) (map[string]any, error) {
	text := bytes.TrimLeft(readme[:min(len(readme), MaxBytes)], "\ufeff \t\r\n")
	if !opening.Match(text) {
		return nil, nil
	}
	end := closing.FindIndex(text)
	// Without a closing line there is no block, unless that line may be in the part that was cut off.
	if end == nil && len(readme) < MaxBytes {
		return nil, nil
	}
	if end == nil || tooComplex(text[:end[0]]) {
		return nil, ErrTooLarge
	}
	// "&" defines an anchor. Aliases can repeat it, and so make even a small block expensive.
	if end[0] > smallBytes || bytes.IndexByte(text[:end[0]], '&') >= 0 {
		done, err := take()
		if err != nil {
			return nil, err
		}
		defer done()
	}
	// The text keeps its first line, so it cannot have a %TAG directive, whose prefix is copied into each node.
	var document yaml.Node
	if err := yaml.Unmarshal(text[:end[0]+1], &document); err != nil {
		return nil, fmt.Errorf("the metadata is not valid: %.200s", err.Error())
	}
	e := expansion{limit: min(MaxBytes, maxExpansion*end[0])}
	value, err := e.value(document.Content[0], 0)
	if err != nil {
		return nil, err
	}
	fields, ok := value.(map[string]any)
	if !ok && value != nil {
		return nil, errors.New(`the metadata must consist of lines of the form "key: value"`)
	}
	return fields, nil
}

// tooComplex reports whether the library could need too much memory or time for a text.
func tooComplex(text []byte) bool {
	n := 0
	for _, indicator := range []byte(",:-?[{#") {
		n += bytes.Count(text, []byte{indicator})
	}
	// n bounds both the nodes and their depth. The product estimates the walks over comments; see libraryDepth.
	return n > maxIndicators || min(n, libraryDepth)*bytes.Count(text, []byte("#")) > maxCommentSteps
}

// expansion converts nodes to JSON values. The library's decoder takes quadratic time for the keys of a mapping, does
// not limit the bytes that aliases repeat, and returns values that JSON lacks.
type expansion struct{ bytes, limit int }

func (e *expansion) value(n *yaml.Node, depth int) (_ any, err error) {
	e.bytes += nodeBytes + len(n.Value)
	if e.bytes > e.limit || depth > maxDepth {
		return nil, ErrTooLarge
	}
	switch n.Kind {
	case yaml.AliasNode:
		return e.value(n.Alias, depth+1)
	case yaml.MappingNode:
		return e.mapping(n, depth)
	case yaml.SequenceNode:
		items := make([]any, len(n.Content))
		for i := 0; i < len(items) && err == nil; i++ {
			items[i], err = e.value(n.Content[i], depth+1)
		}
		return items, err
	default:
		return scalar(n), nil
	}
}

func (e *expansion) mapping(n *yaml.Node, depth int) (map[string]any, error) {
	fields := map[string]any{}
	for i := 0; i < len(n.Content); i += 2 {
		key := n.Content[i]
		if key.Kind != yaml.ScalarNode {
			return nil, fmt.Errorf("line %d: a key of the metadata must be a text", key.Line)
		}
		e.bytes += len(key.Value)
		value, err := e.value(n.Content[i+1], depth+1)
		if err != nil {
			return nil, err
		}
		if key.Tag != "!!merge" {
			fields[key.Value] = value
			continue
		}
		// The merge key "<<" adds the fields of other mappings. Explicit fields and earlier mappings win.
		for _, merged := range listOf(value) {
			for name, inherited := range objectOf(merged) {
				if _, set := fields[name]; !set {
					fields[name] = inherited
				}
			}
		}
	}
	return fields, nil
}

// scalar returns dates, infinite numbers and values with unknown tags as their text.
func scalar(n *yaml.Node) (value any) {
	if n.Decode(&value) != nil {
		return n.Value
	}
	switch v := value.(type) {
	case nil, bool, int, int64, uint64:
		return v
	case float64:
		if !math.IsInf(v, 0) && !math.IsNaN(v) {
			return v
		}
	}
	return n.Value
}

// listOf returns a list as it is, and another value as a list of one.
func listOf(value any) []any {
	if list, ok := value.([]any); ok {
		return list
	}
	return []any{value}
}

// objectOf returns nil if value is not an object.
func objectOf(value any) map[string]any {
	object, _ := value.(map[string]any)
	return object
}
