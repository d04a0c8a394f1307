package releases

import (
	"cmp"
	"slices"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// changeLease takes, renews or ends a lease. Leases are in the key row of their release, so they add no rows.
func (c *State) changeLease(e core.Entry, m *messages.ChangeRelease) *messages.CommandResult {
	r, refused := c.lookUp(m.Tenant, m.Directory, m.Name)
	ending := m.Action == messages.ChangeRelease_END_LEASE
	// A lease cannot outlive the rows of its release, so it has ended already.
	if r == nil && ending {
		return &messages.CommandResult{}
	} else if r == nil {
		return refused
	}
	row := c.KeyRow(m.Tenant, r.Directory, r.Key)
	res := &messages.CommandResult{}
	// Without an id the command takes a new lease. A renewal removes the old one and adds it again. Expired leases are
	// removed on the way.
	id := cmp.Or(m.Lease, e.UniqueID())
	row.Leases = slices.DeleteFunc(row.Leases, func(l *messages.ReleaseLease) bool {
		return l.Id == id || c.Due(l.EndsMs)
	})
	if !ending {
		ends := c.Clock.RunningMs + 1000*uint64(m.LeaseSeconds)
		if r.Deleted {
			// Renewals cannot keep the files of a deleted release forever.
			ends = min(ends, row.DeletedMs+1000*model.MaxDeletedSeconds)
		}
		res.Id = id
		res.Release = r
		row.Leases = addLease(row.Leases, id, ends)
	}
	c.SetRow(KeyRowAt(m.Tenant, r.Directory, r.Key), row)
	if r.Deleted {
		c.DropUnleased(m.Tenant, r)
	}
	return res
}

// addLease adds a lease. Beyond model.MaxLeases it extends a common one with the id 0, which no client can end. So no
// reader can deny a lease to another one.
func addLease(leases []*messages.ReleaseLease, id, endsMs uint64) []*messages.ReleaseLease {
	if len(leases) < model.MaxLeases {
		return append(leases, &messages.ReleaseLease{Id: id, EndsMs: endsMs})
	}
	for _, l := range leases {
		if l.Id == 0 {
			l.EndsMs = max(l.EndsMs, endsMs)
			return leases
		}
	}
	return append(leases, &messages.ReleaseLease{EndsMs: endsMs})
}

// LeasedUntil returns when the last lease in a key row ends. Without leases it returns 1, a time long past, because 0
// would mean "never" to Due.
func LeasedUntil(row *messages.ReleaseKeyRow) uint64 {
	until := uint64(1)
	for _, l := range row.GetLeases() {
		until = max(until, l.EndsMs)
	}
	return until
}

// DropUnleased removes the files and the key row of a deleted release, unless a lease holds them.
func (c *State) DropUnleased(tenant string, r *messages.Release) {
	if row := c.KeyRow(tenant, r.Directory, r.Key); len(row.Leases) > 0 && !c.Due(LeasedUntil(row)) {
		return
	}
	c.DropReleaseFiles(tenant, r)
	c.unbindKey(tenant, r)
	c.dropImage(tenant, r)
	c.removeCounted(tenant, KeyRowAt(tenant, r.Directory, r.Key))
}
