package bootstrap

import "time"

// NewFor is how long a cluster counts as new. Clients may write to it before the cluster that expects a node at its
// address has reconnected.
const NewFor = time.Minute

// Node describes a node that runs at an address where another cluster expects one of its nodes.
type Node struct {
	Joins      bool   // it has --join, so it did not create its cluster by default
	Generation uint64 // above 1 after a takeover, recovery or restore
	Workers    int    // of its cluster
	HasData    bool
	Starts     uint64 // of its data directory, including this one
	Uptime     time.Duration
}

// ByMistake reports whether the node most likely created its cluster only because its data directory was missing. Such
// a node must stop. Any other node only warns, so that a caller cannot stop an established cluster.
func (n Node) ByMistake() bool {
	isNew := n.Starts == 1 && n.Uptime < NewFor
	return !n.Joins && n.Generation == 1 && n.Workers <= 1 && (isNew || !n.HasData)
}
