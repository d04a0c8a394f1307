package releases

import (
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// This file has what the passes of an activation (passes.go) do with one file.

func (c *State) fileIn(a *activation, dir string, f *messages.ListedFile) *messages.FileRow {
	return c.FileAt(namespace.FileKey(a.Request.Tenant, dir+f.Path))
}

// copyFile adds a file of the source to the release, which no reader can find yet.
func (c *State) copyFile(e core.Entry, a *activation, f *messages.ListedFile) *messages.CommandResult {
	if f.Row.Version > a.Began {
		return sourceChanged(a)
	}
	a.Uncopied -= versionHash(f)
	m := a.Request
	dir := sourceOf(a)
	row := f.Row
	released := c.withPlainTags(a, f).Row
	if c.inherited(a, f) {
		dir = baseOf(a)
	}
	// A publish in place leaves the plain file, but restarts its age, as WritePlain does for an unchanged one.
	if m.From == "" && !m.Inactive {
		row.AgesFromMs = c.Clock.RunningMs
	} else if plain := c.fileIn(a, m.Directory, f); SameFile(plain, released) {
		// This one stays, so the release shares its charge.
		dir = m.Directory
		row = plain
	}
	// Store the row if its charge has become a shared one, or if its age may have restarted above.
	if c.ShareCharge(e, m.Tenant, row) || m.From == "" {
		c.Amend(namespace.FileKey(m.Tenant, dir+f.Path), row)
	}
	stored := c.SharedCopy(e, row)
	setMeta(stored, released.Meta)
	stored.Digests = stored.Digests.WithSHA256(f.Row.Digests.GetSha256()) // the plain file may lack it
	if m.Restored != nil {                                                // so its ETags stay
		stored.Version = f.Row.Version
		stored.FirstVersion = f.Row.FirstVersion
		stored.LoggedAt = e.Index
		stored.ModifiedUnixMs = f.Row.ModifiedUnixMs
		stored.Digests = f.Row.Digests
	}
	admitted := c.MustAdmitFile(e, namespace.CopyArrival(guard.Activate, m.Tenant, storeOf(a)+f.Path, stored))
	c.AddVersion(e, admitted, nil, stored)
	// The row now counts as usage, so it no longer needs its reservation.
	AddNeeded(a, quota.Usage{Bytes: -quota.ChargeSharedMeta(released.Meta), Files: -1})
	return nil
}

// clearFile removes a file of the source, unless it was written too late to be in the release.
func (c *State) clearFile(e core.Entry, a *activation, f *messages.ListedFile) {
	if m := a.Request; f.Row.Version <= a.Began {
		a.NeededFiles -= c.RowsToRemove(m.Tenant, m.From+f.Path, f.Row)
		c.Linker.ChangePath(e, m.Tenant, m.From+f.Path, func() { c.RemoveFile(e, m.Tenant, m.From+f.Path, f.Row) })
	}
}

// writeFile makes a plain file equal to a file of the release.
func (c *State) writeFile(e core.Entry, a *activation, f *messages.ListedFile) {
	tenant := a.Request.Tenant
	p := c.planFile(a, f)
	// The write uses up what CHECK has reserved for it.
	AddNeeded(a, quota.Usage{}.Minus(c.ChargeToWrite(tenant, a.Request.Directory, p)))
	c.replace(e, a, p)
}

// replace gives a path its state in the release, unless it was written after the activation began.
func (c *State) replace(e core.Entry, a *activation, p PlannedFile) {
	if p.Stays && p.Row != nil {
		c.restartAge(a.Request.Tenant, a.Request.Directory, p)
	}
	if m := a.Request; a.Kind != messages.ActivationRow_UNLINKED {
		c.Linker.ReplacePath(e, a, p)
	} else if !p.Stays && p.Plain.VersionID() <= a.Began {
		c.Linker.ChangePath(e, m.Tenant, m.Directory+p.Path, func() { c.WritePlain(e, m.Tenant, a.Release, p) })
	}
}

func (c *State) planFile(a *activation, f *messages.ListedFile) PlannedFile {
	plain := c.fileIn(a, a.Request.Directory, f)
	p := PlannedFile{Path: f.Path, Row: f.Row, Plain: plain, Unchanged: SameFile(plain, f.Row)}
	c.keepChanges(a, &p)
	return p
}

// planRemoval is planFile for a plain file that the release lacks.
func (c *State) planRemoval(a *activation, f *messages.ListedFile) PlannedFile {
	p := PlannedFile{Path: f.Path, Plain: f.Row}
	c.keepChanges(a, &p)
	return p
}

// pruneFile deletes a plain file that the release lacks.
func (c *State) pruneFile(e core.Entry, a *activation, f *messages.ListedFile) {
	if !c.Exists(namespace.FileKey(a.Request.Tenant, storeOf(a)+f.Path)) {
		c.replace(e, a, c.planRemoval(a, f))
	}
}

// finish makes the release visible and current, gives it its refs, and deletes the release that it replaces.
func (c *State) finish(e core.Entry, a *activation) *messages.CommandResult {
	tenant := a.Request.Tenant
	r := a.Release
	created := a.Request.Action == messages.ChangeRelease_PUBLISH
	if a.Kind == messages.ActivationRow_RECEIVED || a.Kind == messages.ActivationRow_FOUND {
		c.Linker.FinishActivation(e, a)
		return &messages.CommandResult{Version: e.Index}
	}
	known := c.NamedRelease(tenant, r.Directory, r.Name)
	if created {
		r.CreatedUnixMs = e.Cmd.ProposedUnixMs
		r.Order = c.DirRow(tenant, r.Directory).GetLastOrder() + 1
		// known is nil, or the release that this one replaces and inherits from.
		r.Tags = known.GetTags()
		r.Branches = known.GetBranches()
		r.Keep = r.Keep || known.GetKeep()
		if grows(a) {
			// It is the same upstream commit with more files, and must not become the newest release.
			r.CreatedUnixMs = known.CreatedUnixMs
			r.Order = known.Order
		}
		release.Restrict(r, a.Request.Undeletable, r.Name)
		release.SetEditor(r, a.Request.Undeletable)
		if saved := a.Request.Restored; saved != nil {
			r.CreatedUnixMs = saved.CreatedUnixMs
			r.Order = saved.Order
		} else if r.PushedTo != "" {
			release.SetAuthor(r, r.PushedTo, c.rightsFor(a.Request, r.PushedTo))
			r.Branches = []string{r.PushedTo}
		}
	} else if a.Kind == messages.ActivationRow_UNLINKED {
		r = known // its keep may have changed between the steps
	}
	// An ACTIVATE changes the record only to add tags, or to note the rights of its sender, which a link's peer checks.
	if created || len(a.Request.Tags) > 0 || r.EditorUndeletable != known.EditorUndeletable {
		for _, tag := range a.Request.Tags {
			release.SetAuthor(r, tag, a.Request.Undeletable)
		}
		c.takeRefs(e, a)
		r.Tags = withTags(r.Tags, a.Request.Tags)
		// This keeps the link stamp of a replaced record, from which a link derives the next one.
		c.StoreRecord(e, tenant, r)
	}
	// StoreRecord has overwritten the record of the replaced release.
	if created && known != nil {
		c.retire(e, tenant, known)
	}
	if !a.Request.Inactive {
		c.SetCurrent(e, tenant, r.Directory, r.Name)
	}
	c.NoteRemoval(e, tenant)
	if a.Kind == messages.ActivationRow_LINKED {
		c.Linker.FinishActivation(e, a)
	}
	r = c.NamedRelease(tenant, r.Directory, r.Name)
	if created {
		r.Siblings = uint32(c.CountReleases(tenant, r.Directory))
	}
	return &messages.CommandResult{Version: e.Index, Created: created, Release: r}
}
