package messages

import "cmp"

// HostID identifies the host of the worker on a node. A worker without a host label counts as a separate host.
func (x *WorkerRow) HostID(node string) string { return cmp.Or(x.GetHost(), node) }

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
