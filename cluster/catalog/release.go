package catalog

import (
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// changeRelease acts on the releases of a directory (docs/design.md "Releases").
func (c *Catalog) changeRelease(e entry, m *messages.ChangeRelease) *messages.CommandResult {
	if release.CheckChange(m) != nil {
		return badField("release")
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
	r := c.findRelease(m.Tenant, m.Directory, m.Name)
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
		c.storeRecord(e, m.Tenant, r)
	default:
		c.deleteRelease(e, m.Tenant, r)
	}
	c.noteRemoval(e, m.Tenant)
	return &messages.CommandResult{Version: e.index, Release: r}
}

// checkCurrent checks the condition if_current.
func (c *Catalog) checkCurrent(m *messages.ChangeRelease) *messages.CommandResult {
	current := c.findRelease(m.Tenant, m.Directory, model.LatestRelease)
	if m.IfCurrent == nil || *m.IfCurrent == current.GetName() || *m.IfCurrent == current.GetId() {
		return nil
	}
	return refuse(model.ReasonIfCurrent, "current", current.GetName())
}

// activate makes a stored release the current one, and its directory equal to it. It does all or nothing.
func (c *Catalog) activate(e entry, tenant string, r *messages.Release) *messages.CommandResult {
	stored := release.FilesDir(r.Directory, r.Id)
	content, refused := c.contentOf(tenant, stored, model.MaxReleaseFiles)
	if refused != nil {
		return refused
	}
	change, refused := c.planContent(tenant, r.Directory, content.files)
	if refused != nil {
		return refused
	}
	if refused := c.checkQuota(tenant, quota.Usage{Bytes: change.bytes, Files: change.rows}); refused != nil {
		return refused
	}
	for _, f := range content.files {
		if c.shareCharge(e, tenant, f.Row) {
			c.setRow(fileKey(tenant, stored+f.Path), f.Row)
		}
	}
	c.replaceContent(e, tenant, change)
	c.setCurrent(e, tenant, r.Directory, r.Name)
	r.Current = true
	return nil
}

// storeRecord stores the record and the id row of a release whose files are stored.
func (c *Catalog) storeRecord(e entry, tenant string, r *messages.Release) {
	for _, path := range []string{release.NamePath(r.Directory, r.Name), release.IDPath(r.Directory, r.Id)} {
		c.setRecord(e, tenant, path, &messages.FileRow{Meta: release.Meta(r), ModifiedUnixMs: r.CreatedUnixMs})
	}
	c.setCurrent(e, tenant, r.Directory, c.currentName(tenant, r.Directory))
}

// setRecord stores an empty file that belongs to a release or a staging directory. It keeps the leases of the present
// row. Its metadata is not charged.
func (c *Catalog) setRecord(e entry, tenant, path string, row *messages.FileRow) {
	key := fileKey(tenant, path)
	old := c.fileAt(key)
	row.Version, row.Tier = e.index, uint32(model.TierCritical)
	row.AgesFromMs, row.Leases = c.expiry.RunningMs, old.GetLeases()
	c.setRow(key, row)
	c.charge(tenant, row, old)
}

// dropRecord removes the row at a path, if there is one.
func (c *Catalog) dropRecord(tenant, path string) {
	if row := c.fileAt(fileKey(tenant, path)); row != nil {
		c.dropRow(tenant, path, row)
	}
}

// setCurrent records which release of a directory is current; with an empty name, none. Every change of the records
// ends with it, because that row has the deadline of keep_releases.
func (c *Catalog) setCurrent(e entry, tenant, dir, name string) {
	path := release.CurrentPath(dir)
	switch key := fileKey(tenant, path); {
	case !c.has(fileKey(tenant, release.NamePath(dir, ""))):
		c.dropRecord(tenant, path)
	case c.exists(key) && name == c.currentName(tenant, dir):
		c.schedule(key)
	default:
		c.setRecord(e, tenant, path, &messages.FileRow{
			Meta: map[string]string{release.MetaName: name}, ModifiedUnixMs: e.cmd.ProposedUnixMs,
		})
	}
}

// deleteRelease removes the name of a release, and its files unless a lease holds them.
func (c *Catalog) deleteRelease(e entry, tenant string, r *messages.Release) {
	current := c.currentName(tenant, r.Directory)
	if current == r.Name {
		current = ""
	}
	c.dropRecord(tenant, release.NamePath(r.Directory, r.Name))
	c.setCurrent(e, tenant, r.Directory, current)
	r.Current, r.Deleted = false, true
	key := fileKey(tenant, release.IDPath(r.Directory, r.Id))
	if row := c.fileAt(key); len(row.GetLeases()) > 0 {
		row.AgesFromMs = c.expiry.RunningMs // model.MaxDeletedSeconds count from now
		c.setRow(key, row)
	}
	c.dropUnleased(tenant, r)
}

// dropReleaseFiles removes the file rows of a release. A link may have stored more than a release can have.
func (c *Catalog) dropReleaseFiles(tenant string, r *messages.Release) {
	stored := release.FilesDir(r.Directory, r.Id)
	for _, path := range c.keysBelow(fileKey(tenant, stored)) {
		c.dropRecord(tenant, stored+path)
	}
}

// refills reports whether a write only gives a file of a release another copy of its content, in its tier. A node that
// replays lost changes does that if compaction had moved the content. No request of a client has this condition there.
func (c *Catalog) refills(e entry, file *messages.FileAttributes) bool {
	if place, _ := release.Parse(file.GetPath()); place.Kind != release.KindFile || e.cmd.GetComposeFile() != nil {
		return false
	}
	old := c.fileAt(fileKey(file.Tenant, file.Path))
	return file.LinkStamp == nil && sameContent(file, old) && file.Tier == old.Tier &&
		file.ContentType == old.ContentType
}
