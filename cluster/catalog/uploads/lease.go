package uploads

import (
	"strconv"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// A lease gives one holder a share of the work on an upload, for a short term. It does not fence writes. The row has
// the upload's id, so one that outlives its upload has no effect until it expires.

func (u *multipart) leaseName(name string) string {
	return owned(u.tenant, table.Hex(u.File.Version, 16)+"\x00"+name)
}

// changeLease takes, renews or releases a lease. It returns nil, or the refusal.
func (c *State) changeLease(u *multipart, m *messages.UploadLease) *messages.CommandResult {
	if !validName(m.GetName()) || m.Holder == 0 || m.TermMs > uint64(model.MaxUploadLeaseTerm.Milliseconds()) {
		return refusal.BadField("lease")
	}
	name := u.leaseName(m.Name)
	old := table.UploadLeases.Get(c, name)
	switch {
	case old != nil && old.Holder != m.Holder && !c.Due(old.ExpiresMs):
		return refusal.New(model.ReasonLeaseHeld)
	case m.TermMs == 0:
		table.UploadLeases.Delete(c, name)
		return nil
	case old == nil && len(c.KeysBelow(table.UploadLeases.Prefix+owned(u.tenant, ""))) >= model.MaxUploadLeases:
		return refusal.New("upload_leases_full", "limit", strconv.Itoa(model.MaxUploadLeases))
	}
	// A holder keeps its lease while it publishes the staging area, but no new work begins.
	if refused := c.CheckStagingOpen(u.tenant, u.Path); refused != nil && old.GetHolder() != m.Holder {
		return refused
	}
	table.UploadLeases.Put(c, name, &messages.UploadLeaseRow{Holder: m.Holder, ExpiresMs: c.Clock.RunningMs + m.TermMs})
	u.File.AgesFromMs = c.Clock.RunningMs // a leased upload is not idle
	c.saveMultipart(u)
	return nil
}

// UploadLease answers an UploadLeaseQuery.
func (c *State) UploadLease(tenant string, m *messages.UploadLeaseQuery) (*messages.UploadLeaseRow, error) {
	u, refused := c.findMultipart(tenant, m.Upload)
	if refused != nil {
		return nil, refused.Err("read lease")
	}
	if row := table.UploadLeases.Get(c, u.leaseName(m.Name)); !c.Due(row.GetExpiresMs()) {
		return row, nil
	}
	return nil, nil
}
