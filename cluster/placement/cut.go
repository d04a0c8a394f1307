package placement

import "slices"

// connectedGain outweighs any diversityGain.
const connectedGain = 3

// connectionGain prefers a primary that every node reaches, and followers that the primary reaches.
func connectionGain(d *Disk, members []string) int {
	if len(d.CutFrom) == 0 || len(members) > 0 && !slices.Contains(d.CutFrom, members[0]) {
		return connectedGain
	}
	return 0
}
