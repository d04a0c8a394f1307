package table

import (
	"cmp"

	"tiercel/cluster/model"
)

// Page calls add for the rows below root that have a prefix and follow a cursor, within limit and the work budget.
// Names are relative to root. It returns the cursor of the next page, or "" at the end.
func (t Table[T, R]) Page(c Layer, root, prefix, after string, limit uint32, add func(string, R)) (next string) {
	room := min(cmp.Or(limit, model.MaxListLimit), model.MaxListLimit)
	last := ""
	t.Scan(c, root+prefix, root+after+"\x00", func(name string, row R) bool {
		if room == 0 || (last != "" && c.Tables().Exhausted()) {
			next = last
			return false
		}
		room--
		last = name[len(root):]
		add(last, row)
		return true
	})
	return next
}
