package placement

import (
	"slices"

	"tiercel/messages"
)

// IsCutFrom reports whether the network between this disk's node and that of another disk is cut.
func (d *Disk) IsCutFrom(disk string) bool { return slices.Contains(d.CutFrom, messages.NodeOf(disk)) }

// cutPenalty is 0 for a primary that every node reaches, and for a follower that the primary reaches, and else 1.
func cutPenalty(d *Disk, members []string) int {
	if len(d.CutFrom) == 0 || (len(members) > 0 && !d.IsCutFrom(members[0])) {
		return 0
	}
	return 1
}
