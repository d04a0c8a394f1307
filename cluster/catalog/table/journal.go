package table

// Journal is a queue of rows that a rule appends in the same entry as the change that they describe, so that neither
// exists without the other. The audit outbox is one, and so is each change feed.
//
// Rows are numbered from 1 without gaps, and are removed only from the beginning. The journal has those above *trimmed,
// up to *last. Both point into a row of its owner, which must store that row after a change.
type Journal[T any, R message[T]] struct {
	rows          Table[T, R]
	name          string // precedes the number in each key
	trimmed, last *uint64
}

// Journal returns the journal whose rows in the table begin with name.
func (t Table[T, R]) Journal(name string, trimmed, last *uint64) Journal[T, R] {
	return Journal[T, R]{rows: t, name: name, trimmed: trimmed, last: last}
}

func (j Journal[T, R]) key(number uint64) string { return j.rows.Prefix + j.name + Hex(number, 16) }

// Append adds a row, and returns the size of its key and value in bytes.
func (j Journal[T, R]) Append(c Layer, row R) int {
	*j.last++
	key := j.key(*j.last)
	value := c.Tables().Encode(row)
	c.Tables().Set(key, value)
	return len(key) + len(value)
}

// Trim removes the first row, which must exist. It returns the row's value, and the size that Append has returned.
func (j Journal[T, R]) Trim(c Layer) (value string, bytes int) {
	*j.trimmed++
	key := j.key(*j.trimmed)
	value, _ = c.Tables().take(key)
	return value, len(key) + len(value)
}

// Get returns the row with a number, or nil.
func (j Journal[T, R]) Get(c Layer, number uint64) R { return j.rows.Get(c, j.name+Hex(number, 16)) }

// Read calls fn in order for the encoded rows after a number, until fn returns false. None of them may be trimmed.
// fn must not read or write rows.
func (j Journal[T, R]) Read(c Layer, after uint64, fn func(number uint64, key, value string) bool) {
	end, _ := Successor(j.rows.Prefix + j.name)
	c.Tables().AscendRange(j.key(after+1), end, func(key, value string) bool {
		after++
		return fn(after, key, value)
	})
}
