package releases

import (
	"tiercel/cluster/catalog/core"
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
		if refused := c.checkAnnounced(m); refused != nil {
			return refused
		}
		return c.beginStaging(e, m.Tenant, m.Directory, m.From)
	case messages.ChangeRelease_DISCARD:
		return c.discardStaging(e, m.Tenant, m.From, m.ExpectFiles != nil)
	case messages.ChangeRelease_LEASE, messages.ChangeRelease_END_LEASE:
		return c.changeLease(e, m)
	case messages.ChangeRelease_TAG, messages.ChangeRelease_UNTAG:
		return c.changeTag(e, m)
	}
	r := c.FindRelease(m.Tenant, m.Directory, m.Name)
	if m.Action == messages.ChangeRelease_SET_KEEP {
		var refused *messages.CommandResult
		if r, refused = c.lookUp(m.Tenant, m.Directory, m.Name); refused != nil {
			return refused
		}
	}
	if r == nil || r.Deleted {
		return noRelease(m.Directory, m.Name)
	}
	switch a := c.Activation(m.Tenant, m.Directory); {
	case m.Action == messages.ChangeRelease_SET_KEEP && a.GetKind() == messages.ActivationRow_UNLINKED:
		r.Keep = m.Keep
		c.StoreRecord(e, m.Tenant, r)
		c.Linker.NoteEditedRecord(e, m.Tenant, r)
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
	if m.IfCurrent == nil || *m.IfCurrent == "" && current == nil {
		return nil
	}
	if r, _ := c.lookUp(m.Tenant, m.Directory, *m.IfCurrent); r.GetCurrent() && *m.IfCurrent != model.LatestRelease {
		return nil
	}
	return refusal.New(model.ReasonIfCurrent, "current", current.GetName())
}

// StoreRecord stores the record and the id row of a release whose files are stored.
func (c *State) StoreRecord(e core.Entry, tenant string, r *messages.Release) {
	address := release.NamePath(r.Directory, r.Name)
	old := c.RecordRow(tenant, address)
	c.indexTags(tenant, r, old.GetRelease().GetTags())
	c.putCounted(tenant, RecordKey(tenant, address), &messages.ReleaseRow{
		Release: release.Record(r), Version: e.Index, LinkStamp: old.GetLinkStamp(),
	})
	c.putCounted(tenant, IDKey(tenant, r.Directory, r.Id),
		&messages.ReleaseIDRow{Name: r.Name, Leases: c.IDRow(tenant, r.Directory, r.Id).GetLeases()})
	c.SetCurrent(e, tenant, r.Directory, c.CurrentName(tenant, r.Directory))
}

// SetCurrent records which release of a directory is current; with an empty name, none. Every change of the records
// ends with it, because that row has the deadline of keep_releases.
func (c *State) SetCurrent(e core.Entry, tenant, dir, name string) {
	switch key := DirKey(tenant, dir); {
	case !c.Has(RecordKey(tenant, release.NamePath(dir, ""))):
		c.removeCounted(tenant, key)
	case c.Exists(key) && name == c.CurrentName(tenant, dir):
		c.Planner.Schedule(key)
	default:
		c.putCounted(tenant, key,
			&messages.ReleaseDirectoryRow{Current: name, Version: e.Index, SinceUnixMs: e.Cmd.ProposedUnixMs})
	}
}

// DeleteRelease removes the name and the tags of a release, and its files unless a lease holds them.
func (c *State) DeleteRelease(e core.Entry, tenant string, r *messages.Release) {
	c.removeCounted(tenant, RecordKey(tenant, release.NamePath(r.Directory, r.Name)))
	tags := r.Tags
	r.Tags = nil
	c.indexTags(tenant, r, tags)
	c.retire(e, tenant, r)
}

// retire completes the deletion of a release whose record was removed or overwritten.
func (c *State) retire(e core.Entry, tenant string, r *messages.Release) {
	current := c.CurrentName(tenant, r.Directory)
	if current == r.Name {
		current = ""
	}
	c.SetCurrent(e, tenant, r.Directory, current)
	r.Current, r.Deleted, r.Tags = false, true, nil
	row := c.IDRow(tenant, r.Directory, r.Id)
	row.Deleted, row.DeletedMs = release.Record(r), c.Clock.RunningMs
	c.SetRow(IDKey(tenant, r.Directory, r.Id), row)
	c.DropUnleased(tenant, r)
}
