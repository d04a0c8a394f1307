package workers

import (
	"iter"
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/network"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// View holds the state of all workers. The zero value is empty; Space must be made before it is written to.
type View struct {
	Cluster  *messages.ClusterRow  // nil: the catalog has not been read
	Nodes    []string              // every worker in the catalog, in order
	Rows     []*messages.WorkerRow // of Nodes
	Disks    []string              // their content disks, in order
	DiskRows []*messages.WorkerRow // of Disks, as in messages.DisksOf
	Cuts     network.Cuts
	staying  *durability.Topology // nil until it is needed

	// By disk. The id of a node selects its data directory, which need not be one of Disks.
	Space  map[string]*placement.Space   // the newest reports
	Scores map[string]*messages.DiskView // the newest reply of the placement actor
}

// NewView returns an empty view.
func NewView() *View { return &View{Space: make(map[string]*placement.Space)} }

// SetWorkers replaces the workers and their disks.
func (v *View) SetWorkers(nodes []string, rows []*messages.WorkerRow) {
	v.Nodes = nodes
	v.Rows = rows
	v.staying = nil
	v.Disks, v.DiskRows = messages.DisksOf(nodes, rows)
}

// DiskRow returns the entry of DiskRows for a disk, or nil.
func (v *View) DiskRow(disk string) *messages.WorkerRow {
	if i, found := slices.BinarySearch(v.Disks, disk); found {
		return v.DiskRows[i]
	}
	return nil
}

// Reporters yields the content disks and then the other data directories, each with its row.
func (v *View) Reporters() iter.Seq2[string, *messages.WorkerRow] {
	return func(yield func(string, *messages.WorkerRow) bool) {
		for i, disk := range v.Disks {
			if !yield(disk, v.DiskRows[i]) {
				return
			}
		}
		for i, node := range v.Nodes {
			if v.Rows[i].MetadataOnly && v.DiskRow(node) == nil && !yield(node, v.Rows[i]) {
				return
			}
		}
	}
}

// reported yields the content disks that have a report and are not missing, in order.
func (v *View) reported() iter.Seq2[string, *placement.Space] {
	return func(yield func(string, *placement.Space) bool) {
		for _, disk := range v.Disks {
			if s := v.Space[disk]; s != nil && !s.Report.Missing && !yield(disk, s) {
				return
			}
		}
	}
}
