package messages

import "cmp"

// HostID identifies the host of a worker, given its id or that of one of its disks.
// A worker without a host label counts as a separate host.
func (x *WorkerRow) HostID(id string) string { return cmp.Or(x.GetHost(), NodeOf(id)) }

// MaintenanceOf returns the maintenance of the host with this id, or nil if it has none.
func (x *ClusterRow) MaintenanceOf(host string) *MaintenanceRow {
	for _, m := range x.GetMaintenance() {
		if m.Host == host {
			return m
		}
	}
	return nil
}

// InMaintenance reports whether the host of a worker is in maintenance.
func (x *ClusterRow) InMaintenance(node string, row *WorkerRow) bool {
	return x.MaintenanceOf(row.HostID(node)) != nil
}

// SafeToStop reports whether the host can be stopped now.
func (x *HostMaintenance) SafeToStop() bool { return len(x.Blockers)+len(x.Pending) == 0 }
