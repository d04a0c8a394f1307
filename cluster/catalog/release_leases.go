package catalog

import (
	"slices"
	"strconv"

	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// changeLease takes, renews or ends a lease. Leases are in the id row of their release, so they add no rows.
func (c *Catalog) changeLease(e entry, m *messages.ChangeRelease) *messages.CommandResult {
	r, ending := c.findRelease(m.Tenant, m.Directory, m.Name), m.Action == messages.ChangeRelease_END_LEASE
	if r == nil && ending {
		return &messages.CommandResult{}
	} else if r == nil {
		return noRelease(m.Directory, m.Name)
	}
	key := fileKey(m.Tenant, release.IDPath(r.Directory, r.Id))
	row, res := c.fileAt(key), &messages.CommandResult{}
	row.Leases = slices.DeleteFunc(row.Leases, func(l *messages.ReleaseLease) bool {
		return l.Id == m.Lease || c.due(l.EndsMs)
	})
	if !ending {
		if len(row.Leases) >= model.MaxLeases {
			return refuse(model.ReasonLeasesFull, "leases", strconv.Itoa(model.MaxLeases))
		}
		if res.Id, res.Release = m.Lease, r; m.Lease == 0 {
			res.Id = e.uniqueID()
		}
		row.Leases = append(row.Leases,
			&messages.ReleaseLease{Id: res.Id, EndsMs: c.expiry.RunningMs + 1000*uint64(m.LeaseSeconds)})
	}
	c.setRow(key, row)
	if r.Deleted {
		c.dropUnleased(m.Tenant, r)
	}
	return res
}

// uniqueID returns a positive number that other entries are unlikely to have, even after a restore.
func (e entry) uniqueID() uint64 {
	return max(1, scramble(scramble(e.index)+uint64(e.cmd.ProposedUnixMs)))
}

// leasedUntil returns when the last lease in an id row ends. It is positive.
func leasedUntil(row *messages.FileRow) uint64 {
	until := uint64(1)
	for _, l := range row.GetLeases() {
		until = max(until, l.EndsMs)
	}
	return until
}

// dropUnleased removes the files and the id row of a deleted release, or schedules that for the end of its leases.
func (c *Catalog) dropUnleased(tenant string, r *messages.Release) {
	path := release.IDPath(r.Directory, r.Id)
	if row := c.fileAt(fileKey(tenant, path)); len(row.GetLeases()) > 0 && !c.due(leasedUntil(row)) {
		c.schedule(fileKey(tenant, path))
		return
	}
	c.dropReleaseFiles(tenant, r)
	c.dropRecord(tenant, path)
}
