package catalog

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// cachedRow is a struct that caches a row. It is written back at the end of a batch.
type cachedRow interface {
	mark() *marks
	key() string
	// encoded returns the row's value for the present content of the struct.
	encoded(c *Catalog) string
}

// marks says how a cached row differs from the index.
type marks struct {
	dirty bool // in Catalog.dirty
	gone  bool // deleted; must not be written again
}

func (m *marks) mark() *marks { return m }

// touch marks a cached row as changed.
func (c *Catalog) touch(r cachedRow) {
	if m := r.mark(); !m.dirty {
		m.dirty = true
		c.dirty = append(c.dirty, r)
	}
}

// flush writes all changed cached rows and the applied index. The order does not matter, because keys are different and
// the hash is a sum.
func (c *Catalog) flush() {
	if c.halted != nil {
		return
	}
	for _, r := range c.dirty {
		m := r.mark()
		m.dirty = false
		if !m.gone {
			c.set(r.key(), r.encoded(c))
		}
	}
	c.publishVolumes()
	clear(c.dirty)
	c.dirty, c.charges = c.dirty[:0], nil
	if c.expiryChanged {
		c.expiryChanged = false
		c.setRow(keyExpiry, c.expiry)
	}
	if c.batch && c.applied > 0 {
		c.set(keyApplied, hex(c.applied, 16))
	}
}

// set stores a row, and updates the hash and all that is derived from the row.
func (c *Catalog) set(key, value string) {
	previous, replaced := c.ix.Set(key, value)
	if replaced {
		if previous == value {
			return
		}
		c.hash.remove(key, previous)
	}
	c.hash.add(key, value)
	c.derive(key, previous, value)
}

// remove is the inverse of set. It reports whether there was such a row.
func (c *Catalog) remove(key string) bool {
	previous, deleted := c.ix.Delete(key)
	if deleted {
		c.hash.remove(key, previous)
		c.derive(key, previous, "")
	}
	return deleted
}

// derive updates all that follows from a row after it has changed. A value is "" if there is no row.
func (c *Catalog) derive(key, before, after string) {
	if c.survey != nil {
		c.surveyed(key, before, after)
	}
	if holdsExtents(key) {
		c.account(key, before, after)
	}
	if strings.HasPrefix(key, prefixFile) {
		if c.schedule(key); after == "" {
			c.scheduleWaiting(key)
		} else if model.InStaging(key) || strings.Contains(key, model.UploadsDir) {
			c.renewStaging(key)
		}
	}
}

// exists reports whether there is a row with this key.
func (c *Catalog) exists(key string) bool {
	_, ok := c.ix.Get(key)
	return ok
}

// has reports whether there is a row whose key begins with a prefix.
func (c *Catalog) has(prefix string) bool {
	key, _ := c.seek(prefix)
	return strings.HasPrefix(key, prefix)
}

// setRow stores a message as a row.
func (c *Catalog) setRow(key string, row proto.Message) { c.set(key, c.encode(row)) }

// encode returns a row as a string. Map entries are sorted, so equal rows give equal strings.
func (c *Catalog) encode(row proto.Message) string { return string(c.encodeBuf(row)) }

// encodeBuf is encode into a buffer that the next call overwrites.
func (c *Catalog) encodeBuf(row proto.Message) []byte {
	buf, err := messages.AppendRow(c.buf[:0], row)
	if err != nil {
		c.halt(model.CodeInternal, "a row of type %T cannot be written: %w", row, err)
		return nil
	}
	c.buf = buf
	return buf
}

// get decodes the row at key. It reports false if there is none, or if it is damaged.
func (c *reader) get(key string, row proto.Message) bool {
	value, ok := c.rows.Get(key)
	return ok && c.decode(key, value, row)
}

func sameRow[R proto.Message](a, b R) bool { return proto.Equal(a, b) }

// decode reads a row. It halts the catalog if the row is damaged.
func (c *reader) decode(key, value string, row proto.Message) bool {
	c.scratch = append(c.scratch[:0], value...)
	if err := messages.UnmarshalRow(c.scratch, row); err != nil {
		c.halt(model.CodeCorrupt, "row %q is damaged; restore this node from a snapshot: %w", key, err)
		return false
	}
	return true
}

// fileAt returns the file row of a key, or nil.
func (c *reader) fileAt(key string) *messages.FileRow {
	value, ok := c.rows.Get(key)
	if !ok {
		return nil
	}
	row := &messages.FileRow{}
	if !c.decode(key, value, row) {
		return nil
	}
	return row
}

// ascend walks over the rows with a key prefix in byte order until fn returns false. rest is the key without the
// prefix.
func (c *Catalog) ascend(prefix string, fn func(rest, value string) bool) {
	c.ix.Ascend(prefix, func(key, value string) bool {
		rest, ok := strings.CutPrefix(key, prefix)
		return ok && fn(rest, value)
	})
}

// seek returns the first row whose key is at least from. The key is empty if there is none.
func (c *Catalog) seek(from string) (key, value string) {
	c.ix.Ascend(from, func(k, v string) bool {
		key, value = k, v
		return false
	})
	return key, value
}
