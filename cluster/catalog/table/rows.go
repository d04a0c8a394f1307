package table

import (
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// CachedRow is a struct that caches a row. It is written back at the end of a batch.
type CachedRow interface {
	CacheMarks() *Marks
	Key() string
	// Encoded returns the row's value for the present content of the struct.
	Encoded(c *State) string
}

// Marks says how a cached row differs from the index.
type Marks struct {
	dirty bool // in State.Dirty
	Gone  bool // deleted; must not be written again
}

// CacheMarks implements a part of CachedRow for the rows that embed Marks.
func (m *Marks) CacheMarks() *Marks { return m }

// Touch marks a cached row as changed.
func (c *State) Touch(r CachedRow) {
	if m := r.CacheMarks(); !m.dirty {
		m.dirty = true
		c.Dirty = append(c.Dirty, r)
	}
}

// Set stores a row, and updates the hash and all that is derived from the row. It halts on the key of a file, because
// that row would have passed no guard: use namespace.State.AdmitFile for a new version, or Amend.
func (c *State) Set(key, value string) {
	if strings.HasPrefix(key, PrefixFile) {
		c.Halt(model.CodeInternal, "the file row %q has not been admitted", key)
		return
	}
	c.set(key, value)
}

// SetFile stores the row of a file. Only namespace/admission.go may call it.
func (c *State) SetFile(key string, row *messages.FileRow) { c.set(key, c.Encode(row)) }

// Amend changes an existing row, which may be that of a file. It halts if it would create the row, or make it public.
func (c *State) Amend(key string, row proto.Message) {
	previous, replaced := c.set(key, c.Encode(row))
	// A public file is acceptable only if it was public before. The row is stored already, but a halt ends the catalog.
	if file, _ := row.(*messages.FileRow); replaced && file.GetPublic() {
		old := &messages.FileRow{}
		replaced = c.Decode(key, previous, old) && old.Public
	}
	if !replaced {
		c.Halt(model.CodeInternal, "the change of row %q needs an admission", key)
	}
}

func (c *State) set(key, value string) (previous string, replaced bool) {
	previous, replaced = c.Index.Set(key, value)
	c.count(key, value)
	if replaced {
		// Nothing has changed, so the hash and the derived rows stay. The write still counts as work.
		if previous == value {
			return previous, true
		}
		c.Hash.remove(key, previous)
	}
	c.Hash.Add(key, value)
	c.OnChange(key, previous, value)
	return previous, replaced
}

// Remove deletes a row, and updates the hash and all that is derived from the row. It reports whether there was one.
func (c *State) Remove(key string) bool {
	_, deleted := c.take(key)
	return deleted
}

// take is Remove, and also returns the value.
func (c *State) take(key string) (previous string, deleted bool) {
	previous, deleted = c.Index.Delete(key)
	c.count(key, previous)
	if deleted {
		c.Hash.remove(key, previous)
		c.OnChange(key, previous, "")
	}
	return previous, deleted
}

// Exists reports whether there is a row with this key.
func (c *State) Exists(key string) bool {
	_, ok := c.Value(key)
	return ok
}

// Has reports whether there is a row whose key begins with a prefix.
func (c *State) Has(prefix string) bool {
	key, _ := c.First(prefix)
	return key != ""
}

// First returns the first row whose key begins with a prefix. The key is empty if there is none.
func (c *State) First(prefix string) (key, value string) {
	end, _ := Successor(prefix)
	c.AscendRange(prefix, end, func(k, v string) bool {
		key = k
		value = v
		return false
	})
	return key, value
}

// SetRow stores a message as a row.
func (c *State) SetRow(key string, row proto.Message) { c.Set(key, c.Encode(row)) }

// Encode returns a row as a string. The encoding is canonical, so equal rows give equal strings in all programs.
func (c *State) Encode(row proto.Message) string { return string(c.EncodeBuf(row)) }

// EncodeBuf is Encode into a buffer that the next call overwrites.
func (c *State) EncodeBuf(row proto.Message) []byte {
	buf, err := messages.AppendCanonical(c.Buf[:0], row)
	if err != nil {
		c.Halt(model.CodeInternal, "a row of type %T cannot be written: %w", row, err)
		return nil
	}
	c.Buf = buf
	return buf
}

// Get decodes the row at key. It reports false if there is none, or if it is damaged.
func (c *State) Get(key string, row proto.Message) bool {
	value, ok := c.Value(key)
	return ok && c.Decode(key, value, row)
}

func SameRow[R proto.Message](a, b R) bool { return proto.Equal(a, b) }

// Decode reads a row. It halts the catalog if the row is damaged.
func (c *State) Decode(key, value string, row proto.Message) bool {
	c.Scratch = append(c.Scratch[:0], value...)
	if err := messages.DecodeStored(c.Scratch, row); err != nil {
		c.Halt(model.CodeCorrupt, "row %q is damaged; restore this node from a snapshot: %w", key, err)
		return false
	}
	return true
}

// Ascend walks over the rows with a key prefix in byte order until fn returns false. rest is the key without the
// prefix.
func (c *State) Ascend(prefix string, fn func(rest, value string) bool) {
	end, _ := Successor(prefix)
	c.AscendRange(prefix, end, func(key, value string) bool { return fn(key[len(prefix):], value) })
}

// Seek returns the first row whose key is at least from. The key is empty if there is none.
func (c *State) Seek(from string) (key, value string) {
	c.AscendFrom(from, func(k, v string) bool {
		key = k
		value = v
		return false
	})
	return key, value
}

// Value returns the encoded row at a key.
func (c *State) Value(key string) (string, bool) {
	value, found := c.Rows.Get(key)
	c.count(key, value)
	return value, found
}

// AscendFrom calls fn for the rows from a key on, until fn returns false. fn must not read or write rows.
func (c *State) AscendFrom(from string, fn func(key, value string) bool) { c.AscendRange(from, "", fn) }

// AscendRange is AscendFrom for the keys below `to`. An empty `to` is no limit.
func (c *State) AscendRange(from, to string, fn func(key, value string) bool) {
	c.count(from, "")
	c.Rows.Range(from, to, func(key, value string) bool {
		// Only rows of the table in which the scan began count as work. Whether a cached row is in the index yet
		// depends on the batches, and so differs between nodes.
		if from != "" && key[0] == from[0] { // the first row of the next table may be a cached one
			c.count(key, value)
		}
		return fn(key, value)
	})
}

// WriteBack stores the cached rows that have changed. The order does not matter, because the hash is a sum.
func (c *State) WriteBack() {
	for _, r := range c.Dirty {
		m := r.CacheMarks()
		m.dirty = false
		if !m.Gone {
			c.Set(r.Key(), r.Encoded(c))
		}
	}
	clear(c.Dirty)
	c.Dirty = c.Dirty[:0]
}

// Uncache stores a cached row if it has changed. The struct must not be used again.
func (c *State) Uncache(r CachedRow) {
	if m := r.CacheMarks(); m.dirty {
		c.Set(r.Key(), r.Encoded(c))
		// It is still in Dirty, and WriteBack must not store it over a newer row.
		m.Gone = true
	}
}

// Applied returns the log index of the last entry that was applied.
func (c *State) Applied() uint64 { return c.AppliedIndex }

// Err returns why the catalog has stopped, or nil. After an error the rows may be wrong, so no snapshot may be taken.
func (c *State) Err() error { return c.Halted }

// Halt stops the catalog permanently. Only the first reason is kept.
func (c *State) Halt(code model.Code, format string, args ...any) {
	if c.Halted == nil {
		c.Halted = model.Errorf(code, "catalog", format, args...)
	}
}

// KeysBelow returns the keys that have a prefix, without it.
func (c *State) KeysBelow(prefix string) (keys []string) {
	c.Ascend(prefix, func(rest, _ string) bool { keys = append(keys, rest); return true })
	return keys
}

// EachField calls fn for each field of an encoded message, with its value if that is a varint, a fixed64 or bytes.
// It reports whether the encoding is valid.
func EachField(value []byte, fn func(number protowire.Number, varint uint64, bytes []byte)) bool {
	for len(value) > 0 {
		number, kind, n := protowire.ConsumeTag(value)
		if n < 0 {
			return false
		}
		value = value[n:]
		var varint uint64
		var bytes []byte
		switch kind {
		case protowire.VarintType:
			varint, n = protowire.ConsumeVarint(value)
		case protowire.Fixed64Type:
			varint, n = protowire.ConsumeFixed64(value)
		case protowire.BytesType:
			bytes, n = protowire.ConsumeBytes(value)
		default:
			n = protowire.ConsumeFieldValue(number, kind, value)
		}
		if n < 0 {
			return false
		}
		value = value[n:]
		fn(number, varint, bytes)
	}
	return true
}
