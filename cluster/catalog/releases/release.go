package releases

import (
	"cmp"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// ChangeRelease acts on the releases of a directory (docs/design.md "Releases").
func (c *State) ChangeRelease(e core.Entry, m *messages.ChangeRelease) *messages.CommandResult {
	if release.CheckChange(m) != nil {
		return refusal.BadField("release")
	}
	// The mirror has resumed a fetch without a client. Its rows count against the principal that first read the commit,
	// which holds the commit's binding.
	if m.ByMirror && c.Principal == "" {
		c.Principal = c.Holder(table.Bindings.Prefix + bindingName(m.Tenant, m.Directory, m.Name))
	}
	if refused := c.checkOrigin(m); refused != nil {
		return refused
	}
	if refused := c.checkAllowance(e, m); refused != nil {
		return refused
	}
	switch m.Action {
	case messages.ChangeRelease_PUBLISH, messages.ChangeRelease_ACTIVATE:
		return c.activate(e, m)
	case messages.ChangeRelease_STAGE:
		if refused := c.checkAnnounced(m); refused != nil {
			return refused
		}
		return c.beginStaging(e, m)
	case messages.ChangeRelease_DISCARD:
		// For a DISCARD, any ExpectFiles means "only if the area is empty".
		return c.discardStaging(e, m.Tenant, m.From, m.ExpectFiles != nil)
	case messages.ChangeRelease_LEASE, messages.ChangeRelease_END_LEASE:
		return c.changeLease(e, m)
	case messages.ChangeRelease_TAG, messages.ChangeRelease_UNTAG:
		return c.changeRef(e, m)
	case messages.ChangeRelease_HASH:
		return c.recordHashes(m)
	case messages.ChangeRelease_REQUEST_IMAGE, messages.ChangeRelease_RECORD_IMAGE:
		return c.changeImage(m)
	}
	// DELETE and SET_KEEP remain. DELETE takes only a name, a full id or "latest"; SET_KEEP takes any ref.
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
	// UNLINKED is the zero value, so this case also covers a directory without an activation.
	case m.Action == messages.ChangeRelease_SET_KEEP && a.GetKind() == messages.ActivationRow_UNLINKED:
		r.Keep = m.Keep
		release.SetEditor(r, m.Undeletable)
		c.StoreRecord(e, m.Tenant, r)
		c.Linker.NoteEditedRecord(e, m.Tenant, r)
	case a != nil:
		return busy(a)
	// The id does not say which of the releases to delete.
	case m.Name != r.Name && m.Name == r.Id && c.sharesID(m.Tenant, r):
		return refusal.New("shared_id", "release", r.Id)
	default:
		c.DeleteRelease(e, m.Tenant, r)
	}
	c.NoteRemoval(e, m.Tenant)
	return &messages.CommandResult{Version: e.Index, Release: r}
}

// recordHashes gives files the SHA-256 that they lack, unless they were replaced since a node has read them.
func (c *State) recordHashes(m *messages.ChangeRelease) *messages.CommandResult {
	for _, h := range m.Hashes {
		key := namespace.FileKey(m.Tenant, cmp.Or(m.From, m.Directory)+h.Path)
		if row := c.FileAt(key); row != nil && row.Version == h.Version && len(row.SHA256()) == 0 {
			row.Digests = row.Digests.WithSHA256(h.Sha256)
			c.Amend(key, row)
		}
	}
	return &messages.CommandResult{}
}

// head returns the release that has the branch or the tag of a command, or else the current one. It may be nil.
func (c *State) head(m *messages.ChangeRelease) *messages.Release {
	if ref := release.RefOf(m); ref != "" {
		return c.NamedRelease(m.Tenant, m.Directory, c.tagOwner(m.Tenant, m.Directory, ref))
	}
	return c.FindRelease(m.Tenant, m.Directory, model.LatestRelease)
}

// checkCurrent checks the condition if_current.
func (c *State) checkCurrent(m *messages.ChangeRelease) *messages.CommandResult {
	head := c.head(m)
	expected := m.GetIfCurrent()
	// Nil is no condition. An empty one requires that there is no such release.
	if m.IfCurrent == nil || (expected == "" && head == nil) {
		return nil
	}
	ref := cmp.Or(release.RefOf(m), model.LatestRelease)
	r, _ := c.lookUp(m.Tenant, m.Directory, expected)
	// The ref under test, such as "latest", would always match itself, and so does not count. Releases can share an id:
	// a name must be that of the head itself, while any other ref only has to lead to its id.
	if r != nil && expected != ref && r.Id == head.GetId() && (r.Key == head.Key || expected != r.Name) {
		return nil
	}
	// The details of a result are stored in the session's row, so all voters must compute the same ones.
	current := head.GetName()
	if c.Since(model.Version02) {
		current = release.Label(head.GetName(), head.GetId())
	}
	return refusal.New(model.ReasonIfCurrent, "ref", ref, "current", current)
}

// StoreRecord stores the record and the key row of a release whose files are stored.
func (c *State) StoreRecord(e core.Entry, tenant string, r *messages.Release) {
	address := release.NamePath(r.Directory, r.Name)
	old := c.RecordRow(tenant, address)
	c.observeRecord(e, tenant, r.Directory, old.GetRelease(), r)
	c.bind(tenant, r)
	c.putCounted(tenant, RecordKey(tenant, address), &messages.ReleaseRow{
		Release: release.Record(r), Version: e.Index, LinkStamp: old.GetLinkStamp(),
	})
	if old.GetRelease().GetKey() != r.Key {
		c.requestImageByRule(tenant, r)
	}
	c.putCounted(tenant, KeyRowAt(tenant, r.Directory, r.Key),
		&messages.ReleaseKeyRow{Name: r.Name, Leases: c.KeyRow(tenant, r.Directory, r.Key).GetLeases()})
	c.indexRecord(e, tenant, r.Directory, old.GetRelease(), r)
}

// indexRecord updates the rows that are derived from a record, after it has changed. Either record may be nil.
func (c *State) indexRecord(e core.Entry, tenant, dir string, old, r *messages.Release) {
	c.indexRefs(tenant, dir, old, r)
	c.indexOrder(tenant, dir, old, r)
	row := cmp.Or(c.DirRow(tenant, dir),
		&messages.ReleaseDirectoryRow{Version: e.Index, SinceUnixMs: e.Cmd.ProposedUnixMs})
	// A record that replaces another of its name leaves the count as it is.
	if old == nil {
		row.Releases++
	} else if r == nil {
		row.Releases--
	}
	row.LastOrder = max(row.LastOrder, r.GetOrder())
	c.putCounted(tenant, DirKey(tenant, dir), row)
	if old != nil && r != nil { // the row, which has the deadline of keep_releases, may be unchanged
		c.Planner.Schedule(DirKey(tenant, dir))
	}
}

// SetCurrent records which release of a directory is current; with an empty name, none. It removes the row of a
// directory that has lost its last release.
func (c *State) SetCurrent(e core.Entry, tenant, dir, name string) {
	c.observe(e, tenant, dir, messages.AuditEffect_MAIN, release.Main)
	switch row := c.DirRow(tenant, dir); {
	case row.GetReleases() == 0:
		c.removeCounted(tenant, DirKey(tenant, dir))
	case name != row.Current:
		next := c.NamedRelease(tenant, dir, name)
		old := c.NamedRelease(tenant, dir, row.Current)
		parent := c.FindRelease(tenant, dir, next.GetParent())
		// ForwardSince marks the last change that withdrew a release, such as a rollback, instead of superseding it.
		if !release.MovesForward(old, next, parent, row.ServedOrder) {
			row.ForwardSince = e.Index
		}
		row.ServedOrder = max(row.ServedOrder, next.GetOrder())
		row.Current = name
		row.Version = e.Index
		row.SinceUnixMs = e.Cmd.ProposedUnixMs
		c.SetRow(DirKey(tenant, dir), row)
	}
}

// DeleteRelease removes the name and the refs of a release, and its files unless a lease holds them.
func (c *State) DeleteRelease(e core.Entry, tenant string, r *messages.Release) {
	c.observeRecord(e, tenant, r.Directory, r, nil)
	c.removeCounted(tenant, RecordKey(tenant, release.NamePath(r.Directory, r.Name)))
	c.indexRecord(e, tenant, r.Directory, r, nil)
	current := c.CurrentName(tenant, r.Directory)
	if current == r.Name {
		current = ""
	}
	// This is called even if the current release stays, because it also removes the row of an emptied directory.
	c.SetCurrent(e, tenant, r.Directory, current)
	c.retire(e, tenant, r)
}

// retire completes the deletion of a release whose record was removed or overwritten.
func (c *State) retire(e core.Entry, tenant string, r *messages.Release) {
	r.Current = false
	r.Deleted = true
	r.Tags = nil
	r.Branches = nil
	row := c.KeyRow(tenant, r.Directory, r.Key)
	// The record moves into the key row, so that the release stays readable by its id while it has a lease.
	row.Deleted = release.Record(r)
	row.DeletedMs = c.Clock.RunningMs
	c.SetRow(KeyRowAt(tenant, r.Directory, r.Key), row)
	c.DropUnleased(tenant, r)
}
