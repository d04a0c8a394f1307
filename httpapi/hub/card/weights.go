package card

import (
	"encoding/binary"
	"errors"
	"maps"
	"math/bits"
	"regexp"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages/decode"
)

const (
	maxHeaderBytes    = 16 << 20 // also of an index
	maxAllHeaderBytes = 32 << 20
	maxShards         = 1000
	maxTensorBytes    = 1 << 10 // of the description of one tensor
	maxTypes          = 32
	maxParameters     = 1 << 53 // JavaScript represents no larger integer exactly
)

var (
	errHeader = errors.New("the safetensors header is not valid")
	errIndex  = errors.New("the index of the shards names a file that the release does not have")
	typeName  = regexp.MustCompile(`^[A-Z0-9_]{1,16}$`)
)

// Weights counts the elements of a model's tensors.
type Weights struct {
	Parameters map[string]uint64 `json:"parameters"` // by data type
	Total      uint64            `json:"total"`
}

// weights counts the parameters of all shards, or of none.
func (r *reader) weights() error {
	shards, err := r.shards()
	if len(shards) == 0 || err != nil {
		return err
	}
	sum := &Weights{Parameters: map[string]uint64{}}
	budget := maxAllHeaderBytes
	for _, name := range shards {
		header, err := r.header(name, min(budget, maxHeaderBytes))
		if err != nil {
			return err
		}
		budget -= len(header)
		if err := eachField(header, sum.add); err != nil {
			return err
		}
	}
	r.Weights = sum
	return nil
}

// shards returns the files of the weights. A release may hold them in several variants, which must not be added up.
// It prefers the files that transformers loads, and otherwise takes the only index or the only safetensors file.
func (r *reader) shards() ([]string, error) {
	const single, index = ".safetensors", ".safetensors.index.json"
	root, err := r.files.Root(r.ctx)
	if err != nil {
		return nil, errUnreadable
	}
	candidates := []string{"model" + single, "model" + index}
	for _, suffix := range []string{index, single} {
		names := slices.DeleteFunc(slices.Clone(root), func(n string) bool { return !strings.HasSuffix(n, suffix) })
		if len(names) == 1 {
			candidates = append(candidates, names[0])
		}
	}
	for _, name := range candidates {
		switch file, err := r.open(name); {
		case err != nil:
			return nil, err
		case file == nil:
		case strings.HasSuffix(name, single):
			return []string{name}, nil
		case file.Size() > maxHeaderBytes:
			return nil, ErrTooLarge
		default:
			content, err := next(file, file.Size())
			if err != nil {
				return nil, err
			}
			return shardsOf(content)
		}
	}
	return nil, nil
}

// shardsOf returns the files that an index names.
func shardsOf(index []byte) ([]string, error) {
	names := map[string]bool{}
	add := func(_ string, value []byte) error {
		var name string
		if len(value) > maxTagBytes || decode.Small.JSON(value, &name) != nil || model.CheckPath("/"+name) != nil {
			return errIndex
		}
		names[name] = true
		if len(names) > maxShards {
			return ErrTooLarge
		}
		return nil
	}
	err := eachField(index, func(key string, value []byte) error {
		if key != "weight_map" {
			return nil
		}
		return eachField(value, add)
	})
	return slices.Sorted(maps.Keys(names)), err
}

// header returns the JSON of a safetensors file, which follows its length as 8 bytes in little-endian order.
func (r *reader) header(name string, limit int) ([]byte, error) {
	file, err := r.open(name)
	switch {
	case err != nil:
		return nil, err
	case file == nil:
		// The missing file becomes the subject of the problem. Only a caller who may read it learns its name.
		r.Sources = append(r.Sources, name)
		return nil, errIndex
	case file.Size() < 8:
		return nil, errHeader
	}
	length, err := next(file, 8)
	if err != nil {
		return nil, err
	}
	switch n := binary.LittleEndian.Uint64(length); {
	case n > uint64(file.Size()-8):
		return nil, errHeader
	case n > uint64(limit):
		return nil, ErrTooLarge
	default:
		return next(file, int64(n))
	}
}

// add counts a field of a header.
func (w *Weights) add(name string, value []byte) error {
	// This is the only field of a safetensors header that is not a tensor.
	if name == "__metadata__" {
		return nil
	}
	var tensor struct {
		Type  string   `json:"dtype"`
		Shape []uint64 `json:"shape"`
	}
	if len(value) > maxTensorBytes || decode.Small.JSON(value, &tensor) != nil || !typeName.MatchString(tensor.Type) {
		return errHeader
	}
	elements := uint64(1)
	for _, length := range tensor.Shape {
		overflow, product := bits.Mul64(elements, length)
		if overflow != 0 || product > maxParameters {
			return errHeader
		}
		elements = product
	}
	w.Parameters[tensor.Type] += elements
	w.Total += elements
	if w.Total > maxParameters || len(w.Parameters) > maxTypes {
		return errHeader
	}
	return nil
}
