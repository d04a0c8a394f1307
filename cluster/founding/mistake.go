package founding

import "time"

// NewFor is how long a cluster counts as new. Clients may write to it before the cluster that expects a node at its
// address has reconnected.
const NewFor = time.Minute

// Founder describes a node that runs at an address where another cluster expects one of its nodes.
type Founder struct {
	Joins      bool   // it has --join, so it did not found its cluster by default
	Generation uint64 // above 1 after a takeover, recovery or restore
	Workers    int    // of its cluster
	HasData    bool
	Starts     uint64 // of its data directory, including this one
	Uptime     time.Duration
}

// ByMistake reports whether the node most likely founded its cluster only because its data directory was missing. Such
// a node must stop. Any other node only warns, so that a caller cannot stop an established cluster.
func (f Founder) ByMistake() bool {
	isNew := f.Starts == 1 && f.Uptime < NewFor
	return !f.Joins && f.Generation == 1 && f.Workers <= 1 && (isNew || !f.HasData)
}
