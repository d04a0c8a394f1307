package inventory

import (
	"cmp"
	"maps"
	"slices"

	"tiercel/messages"
)

// Rule says which volumes need no attention, and keeps sums over them.
type Rule interface {
	// IsStable reports whether a volume needs no attention.
	IsStable(row *messages.VolumeRow) bool
	// Count adds a stable volume to the sums (sign 1), or subtracts it (sign -1).
	Count(row *messages.VolumeRow, sign int64)
}

// View is a copy of the catalog's volume rows. Call SetRule before the first Apply.
type View struct {
	cursor *messages.VolumeCursor
	rule   Rule
	rows   map[uint64]*messages.VolumeRow
	due    map[uint64]*messages.VolumeRow // the rows that are not stable
	byDisk ByDisk

	postponed map[uint64]bool // volumes that need attention, but count as stable
	turns     []uint64        // the order in which Resume returns to them
}

// NewView returns an empty view.
func NewView() *View {
	return &View{
		cursor: &messages.VolumeCursor{}, rows: make(map[uint64]*messages.VolumeRow),
		due: make(map[uint64]*messages.VolumeRow), byDisk: make(ByDisk), postponed: make(map[uint64]bool),
	}
}

// Query returns the request for the status and the changes that the view lacks.
func (v *View) Query() *messages.ClusterStatus {
	return &messages.ClusterStatus{Select: &messages.VolumeSelection{ChangedSince: v.cursor}}
}

// Apply takes the answer to the newest Query, and reports whether the view now equals the catalog at s.Applied. If not,
// the caller must query again before it decides anything.
func (v *View) Apply(s *messages.ClusterStatusReply) (complete bool) {
	// The catalog's feed cannot continue at the cursor, and sends all rows again.
	if !s.Changes.GetContinues() {
		clear(v.byDisk)
		for id := range v.rows { // sums: the order does not matter
			v.put(id, nil)
		}
	}
	for _, id := range s.Changes.GetDropped() {
		v.put(id, nil)
	}
	for _, row := range s.Volumes {
		v.put(row.Id, row)
	}
	v.cursor = cmp.Or(s.Changes.GetNext(), &messages.VolumeCursor{})
	return !s.Changes.GetMore()
}

// put replaces the row of a volume. A nil row removes it.
func (v *View) put(id uint64, row *messages.VolumeRow) {
	old := v.rows[id]
	v.byDisk.Move(id, old.Nodes(), row.Nodes())
	if old != nil {
		v.withdraw(old)
	}
	if row == nil {
		delete(v.rows, id)
		return
	}
	v.rows[id] = row
	v.classify(row)
}

func (v *View) classify(row *messages.VolumeRow) {
	if v.rule.IsStable(row) {
		v.rule.Count(row, 1)
	} else {
		v.due[row.Id] = row
	}
}

// withdraw is the inverse of classify.
func (v *View) withdraw(row *messages.VolumeRow) {
	// It is stable or postponed, and so is in the rule's sums.
	if v.due[row.Id] == nil {
		v.rule.Count(row, -1)
	}
	delete(v.due, row.Id)
	delete(v.postponed, row.Id)
}

// Postpone counts due volumes as stable until they change, are checked again, or Resume returns to them.
func (v *View) Postpone(rows []*messages.VolumeRow) {
	for _, row := range rows {
		delete(v.due, row.Id)
		v.postponed[row.Id] = true
		v.rule.Count(row, 1)
	}
}

// Resume returns up to n postponed volumes to the due ones. All of them get a turn before any gets another.
func (v *View) Resume(n int) {
	for n > 0 && len(v.postponed) > 0 {
		if len(v.turns) == 0 {
			v.turns = slices.Sorted(maps.Keys(v.postponed))
		}
		id := v.turns[0]
		// turns is not kept up to date. A volume in it may have changed or been dropped since.
		if v.turns = v.turns[1:]; v.postponed[id] {
			v.withdraw(v.rows[id])
			v.classify(v.rows[id])
			n--
		}
	}
}

// SetRule applies a new rule, whose sums are zero, to all volumes.
func (v *View) SetRule(rule Rule) {
	v.rule = rule
	clear(v.due)
	clear(v.postponed)
	for _, row := range v.rows { // a set and sums: the order does not matter
		v.classify(row)
	}
}

// Recheck applies the rule again to the volumes of disks about which it has learned something new.
func (v *View) Recheck(disks []string) {
	var ids []uint64
	for _, disk := range disks {
		ids = append(ids, v.byDisk[disk]...)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		v.withdraw(v.rows[id])
		v.classify(v.rows[id])
	}
}

// Rows returns all rows by id. The map stays current, and must not be changed.
func (v *View) Rows() map[uint64]*messages.VolumeRow { return v.rows }

// Due returns the volumes that need attention, by id.
func (v *View) Due() []*messages.VolumeRow {
	return slices.SortedFunc(maps.Values(v.due), func(a, b *messages.VolumeRow) int { return cmp.Compare(a.Id, b.Id) })
}

// On returns the volumes with a member on a disk, by id.
func (v *View) On(disk string) []*messages.VolumeRow {
	rows := make([]*messages.VolumeRow, 0, len(v.byDisk[disk]))
	for _, id := range v.byDisk[disk] {
		rows = append(rows, v.rows[id])
	}
	return rows
}

// StableOn is On without the volumes that need attention.
func (v *View) StableOn(disk string) []*messages.VolumeRow {
	return slices.DeleteFunc(v.On(disk), func(row *messages.VolumeRow) bool { return v.due[row.Id] != nil })
}
