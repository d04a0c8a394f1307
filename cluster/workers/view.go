package workers

import (
	"slices"
	"time"

	"tiercel/cluster/health"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// View holds the state of all workers. The zero value is empty; Space and Latency must be made before they are written
// to.
type View struct {
	Cluster *messages.ClusterRow  // nil: the catalog has not been read
	Nodes   []string              // every worker in the catalog, in order
	Rows    []*messages.WorkerRow // of Nodes
	// By node:
	Space   map[string]*placement.Space // the newest report of its disk
	Latency map[string]time.Duration    // median latency to its peers
	// Why a worker gets nothing new for now.
	Suspects health.Suspects
	Slow     health.SlowDisks
}

// NewView returns an empty view.
func NewView() *View {
	return &View{Space: make(map[string]*placement.Space), Latency: make(map[string]time.Duration)}
}

// Candidate describes the worker in place i of Nodes to placement.
func (v *View) Candidate(i int) placement.Worker {
	node := v.Nodes[i]
	w := placement.WorkerOf(node, v.Rows[i], v.Space[node], v.Cluster)
	w.Suspect, w.Slow = v.Suspects.Reason(node), v.Slow.Reason(node)
	w.Latency, w.HasLatency = v.Latency[node]
	return w
}

// Has reports whether a node is a worker that has not left.
func (v *View) Has(node string) bool {
	i, found := slices.BinarySearch(v.Nodes, node)
	return found && v.Rows[i].State != messages.WorkerState_LEFT
}
