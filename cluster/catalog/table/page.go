package table

import (
	"cmp"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Page calls add for the rows below root that the prefix, cursor and limit of a List select, within the work budget.
// Names are relative to root. It returns the cursor of the next page, or "" at the end.
func (t Table[T, R]) Page(c Layer, root string, m *messages.List, add func(name string, row R)) (next string) {
	room, last := min(cmp.Or(m.Limit, model.MaxListLimit), model.MaxListLimit), ""
	t.Scan(c, root+m.Prefix, root+m.After+"\x00", func(name string, row R) bool {
		if room == 0 || last != "" && c.Tables().Exhausted() {
			next = last
			return false
		}
		room, last = room-1, name[len(root):]
		add(last, row)
		return true
	})
	return next
}
