package placement

import "slices"

// connectedGain outweighs any diversityGain.
const connectedGain = 3

// connectionGain prefers a primary that every node reaches, and followers that the primary reaches.
func connectionGain(w *Worker, members []string) int {
	if len(w.CutFrom) == 0 || len(members) > 0 && !slices.Contains(w.CutFrom, members[0]) {
		return connectedGain
	}
	return 0
}
