package placement

import (
	"slices"

	"tiercel/messages"
)

// IsCutFrom reports whether the network between this disk's node and that of another disk is cut.
func (d *Disk) IsCutFrom(disk string) bool { return slices.Contains(d.CutFrom, messages.NodeOf(disk)) }

// connectedGain outweighs any diversityGain.
const connectedGain = 3

// connectionGain prefers a primary that every node reaches, and followers that the primary reaches.
func connectionGain(d *Disk, members []string) int {
	if len(d.CutFrom) == 0 || len(members) > 0 && !d.IsCutFrom(members[0]) {
		return connectedGain
	}
	return 0
}
