package releases

import (
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// ChangeRelease acts on the releases of a directory (docs/design.md "Releases").
func (c *State) ChangeRelease(e core.Entry, m *messages.ChangeRelease) *messages.CommandResult {
	if release.CheckChange(m) != nil {
		return refusal.BadField("release")
	}
	switch m.Action {
	case messages.ChangeRelease_PUBLISH:
		return c.publish(e, m)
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
	switch m.Action {
	case messages.ChangeRelease_ACTIVATE:
		if refused := c.checkCurrent(m); refused != nil && !r.Current {
			return refused
		}
		if refused := c.activate(e, m.Tenant, r); refused != nil {
			return refused
		}
	case messages.ChangeRelease_SET_KEEP:
		r.Keep = m.Keep
		c.StoreRecord(e, m.Tenant, r)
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

// activate makes a stored release the current one, and its directory equal to it. It does all or nothing.
func (c *State) activate(e core.Entry, tenant string, r *messages.Release) *messages.CommandResult {
	stored := release.FilesDir(r.Directory, r.Id)
	content, refused := c.ContentOf(tenant, stored, model.MaxReleaseFiles)
	if refused != nil {
		return refused
	}
	change, refused := c.PlanContent(tenant, r.Directory, content.Files)
	if refused != nil {
		return refused
	}
	if refused := c.CheckQuota(tenant, quota.Usage{Bytes: change.Bytes, Files: change.Rows}); refused != nil {
		return refused
	}
	for _, f := range content.Files {
		if c.ShareCharge(e, tenant, f.Row) {
			c.SetRow(namespace.FileKey(tenant, stored+f.Path), f.Row)
		}
	}
	c.ReplaceContent(e, tenant, change)
	c.SetCurrent(e, tenant, r.Directory, r.Name)
	r.Current = true
	return nil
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

// DropReleaseFiles removes the file rows of a release. A link may have stored more than a release can have.
func (c *State) DropReleaseFiles(tenant string, r *messages.Release) {
	stored := release.FilesDir(r.Directory, r.Id)
	for _, path := range c.KeysBelow(namespace.FileKey(tenant, stored)) {
		c.dropRecord(tenant, stored+path)
	}
}
