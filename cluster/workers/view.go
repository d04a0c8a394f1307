package workers

import (
	"tiercel/cluster/network"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// View holds the state of all workers. The zero value is empty; Space must be made before it is written to.
type View struct {
	Cluster *messages.ClusterRow  // nil: the catalog has not been read
	Nodes   []string              // every worker in the catalog, in order
	Rows    []*messages.WorkerRow // of Nodes
	// By node:
	Space  map[string]*placement.Space   // the newest report of its disk
	Scores map[string]*messages.DiskView // the newest reply of the placement actor
	Cuts   network.Cuts
}

// NewView returns an empty view.
func NewView() *View { return &View{Space: make(map[string]*placement.Space)} }
