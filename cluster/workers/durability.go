package workers

import (
	"slices"
	"time"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Staying is durability.Staying for the disks of the view.
func (v *View) Staying() *durability.Topology {
	if v.staying == nil {
		v.staying = new(durability.Staying(v.Disks, v.DiskRows))
	}
	return v.staying
}

// Survival returns what an open volume on these disks survives.
func (v *View) Survival(scheme model.Scheme, disks []string) durability.Survival {
	members := make([]durability.Location, len(disks))
	for i, disk := range disks {
		members[i] = durability.LocationOf(disk, v.DiskRow(disk))
	}
	return durability.Of(scheme.Data(), members)
}

// maxFaults limits each list of Faults, which is a part of every announcement of the master.
const maxFaults = 64

// Faults returns the nodes that have not reported since a time, and the disks of the others that do not work. voters is
// as in durability.OfLog, and stalled has the Raft ids of those that do not store the log.
func (v *View) Faults(voters [][]uint64, stalled []uint64, since time.Time) *messages.Faults {
	var nodes, disks, behind []string
	silent := func(node string) bool { return v.Space[node] == nil || !v.Space[node].At.After(since) }
	for i, node := range v.Nodes {
		switch {
		case v.Rows[i].State == messages.WorkerState_LEFT:
		case silent(node):
			nodes = append(nodes, node)
		case slices.Contains(stalled, v.Rows[i].RaftId):
			behind = append(behind, node)
		}
	}
	for i, disk := range v.Disks {
		row := v.DiskRows[i]
		// A disk's own report shows a failure before the catalog does. Each of DiskRows has exactly one disk.
		broken := v.Failing(disk) || row.Disks[0].State != messages.DiskState_DISK_HEALTHY
		// The disks of a silent node are covered by its entry in nodes.
		if broken && row.State != messages.WorkerState_LEFT && !silent(messages.NodeOf(disk)) {
			disks = append(disks, disk)
		}
	}
	return &messages.Faults{
		Nodes: nodes[:min(len(nodes), maxFaults)], Disks: disks[:min(len(disks), maxFaults)],
		Incomplete: max(len(nodes), len(disks)) > maxFaults,
		Voters:     behind,
		Log:        durability.OfLog(voters, v.Nodes, v.Rows, slices.Concat(nodes, behind)).Message(),
	}
}
