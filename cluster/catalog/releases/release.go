package releases

import (
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// ChangeRelease acts on the releases of a directory (docs/design.md "Releases").
func (c *State) ChangeRelease(e core.Entry, m *messages.ChangeRelease) *messages.CommandResult {
	if release.CheckChange(m) != nil {
		return refusal.BadField("release")
	}
	switch m.Action {
	case messages.ChangeRelease_PUBLISH, messages.ChangeRelease_ACTIVATE:
		return c.activate(e, m)
	case messages.ChangeRelease_STAGE:
		return c.beginStaging(e, m.Tenant, m.Directory)
	case messages.ChangeRelease_DISCARD:
		return c.discardStaging(e, m.Tenant, m.From)
	case messages.ChangeRelease_LEASE, messages.ChangeRelease_END_LEASE:
		return c.changeLease(e, m)
	}
	r := c.FindRelease(m.Tenant, m.Directory, m.Name)
	if r == nil || r.Deleted {
		return noRelease(m.Directory, m.Name)
	}
	switch a := c.Activation(m.Tenant, m.Directory); {
	case m.Action == messages.ChangeRelease_SET_KEEP:
		r.Keep = m.Keep
		c.StoreRecord(e, m.Tenant, r)
	case a != nil:
		return busy(a)
	default:
		c.DeleteRelease(e, m.Tenant, r)
	}
	c.NoteRemoval(e, m.Tenant)
	return &messages.CommandResult{Version: e.Index, Release: r}
}

// checkCurrent checks the condition if_current.
func (c *State) checkCurrent(m *messages.ChangeRelease) *messages.CommandResult {
	current := c.FindRelease(m.Tenant, m.Directory, model.LatestRelease)
	if m.IfCurrent == nil || *m.IfCurrent == current.GetName() || *m.IfCurrent == current.GetId() {
		return nil
	}
	return refusal.New(model.ReasonIfCurrent, "current", current.GetName())
}

// StoreRecord stores the record and the id row of a release whose files are stored.
func (c *State) StoreRecord(e core.Entry, tenant string, r *messages.Release) {
	for _, path := range []string{release.NamePath(r.Directory, r.Name), release.IDPath(r.Directory, r.Id)} {
		c.setRecord(e, tenant, path, &messages.FileRow{Meta: release.Meta(r), ModifiedUnixMs: r.CreatedUnixMs})
	}
	c.SetCurrent(e, tenant, r.Directory, c.CurrentName(tenant, r.Directory))
}

// setRecord stores an empty file that belongs to a release. It keeps the leases of the present
// row. Its metadata is not charged.
func (c *State) setRecord(e core.Entry, tenant, path string, row *messages.FileRow) {
	key := namespace.FileKey(tenant, path)
	old := c.FileAt(key)
	row.Version, row.Tier = e.Index, uint32(model.TierCritical)
	row.AgesFromMs, row.Leases = c.Clock.RunningMs, old.GetLeases()
	c.SetRow(key, row)
	c.Charge(tenant, row, old)
}

// dropRecord removes the row at a path, if there is one.
func (c *State) dropRecord(tenant, path string) {
	if row := c.FileAt(namespace.FileKey(tenant, path)); row != nil {
		c.DropRow(tenant, path, row)
	}
}

// SetCurrent records which release of a directory is current; with an empty name, none. Every change of the records
// ends with it, because that row has the deadline of keep_releases.
func (c *State) SetCurrent(e core.Entry, tenant, dir, name string) {
	path := release.CurrentPath(dir)
	switch key := namespace.FileKey(tenant, path); {
	case !c.Has(namespace.FileKey(tenant, release.NamePath(dir, ""))):
		c.dropRecord(tenant, path)
	case c.Exists(key) && name == c.CurrentName(tenant, dir):
		c.Planner.Schedule(key)
	default:
		c.setRecord(e, tenant, path, &messages.FileRow{
			Meta: map[string]string{release.MetaName: name}, ModifiedUnixMs: e.Cmd.ProposedUnixMs,
		})
	}
}

// DeleteRelease removes the name of a release, and its files unless a lease holds them.
func (c *State) DeleteRelease(e core.Entry, tenant string, r *messages.Release) {
	current := c.CurrentName(tenant, r.Directory)
	if current == r.Name {
		current = ""
	}
	c.dropRecord(tenant, release.NamePath(r.Directory, r.Name))
	c.SetCurrent(e, tenant, r.Directory, current)
	r.Current, r.Deleted = false, true
	key := namespace.FileKey(tenant, release.IDPath(r.Directory, r.Id))
	if row := c.FileAt(key); len(row.GetLeases()) > 0 {
		row.AgesFromMs = c.Clock.RunningMs // model.MaxDeletedSeconds count from now
		c.SetRow(key, row)
	}
	c.DropUnleased(tenant, r)
}
