package links

import (
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// validRecord reports whether the offer of a record, or of its deletion, is well-formed.
func validRecord(in *messages.LinkEntry, place release.Place) bool {
	r := in.Release
	return model.CheckReleaseDirectory(place.Directory) == nil && model.CheckReleaseName(place.Key) == nil &&
		in.Path == release.NamePath(place.Directory, place.Key) && in.Row == nil &&
		(r == nil || (r.Name == place.Key && release.ValidRecord(r)))
}

// receiveRecord applies the record of a release if all its files are there. It activates the release unless the
// directory has had a newer activation. alone says that the offer has no other entries: a log entry gives a path only
// one version.
func (c *State) receiveRecord(
	e core.Entry, l *End, in *messages.LinkEntry, alone bool,
) (_ messages.LinkVerdict, unfinished string) {
	place, _ := release.Parse(in.Path)
	tenant := l.Row.Scope.Tenant
	dir := place.Directory
	local := c.linkEntry(l, in.Path)
	// An equal stamp passes: a record is offered again to repair its files or the plain ones.
	if link.Compare(in.Stamp, local.Stamp) < 0 {
		return messages.LinkVerdict_LINK_DONE, ""
	}
	r := release.Record(in.Release)
	r.Directory = dir
	// To give a name, tag or branch another meaning needs the right to delete releases. The record states what its
	// authors and its last editor may delete in the sender, and that is checked against what the refs have meant here.
	if c.Rebinds(tenant, r) ||
		(c.overtaken(tenant, r, in, local) && c.NeedsDelete(tenant, r, release.EditorUndeletable(r))) {
		return messages.LinkVerdict_LINK_NAME_USED, ""
	}
	// in.Undeletable comes from this cluster: the directory in which its bucket policies deny deletions to the link.
	if c.NeedsDelete(tenant, r, in.Undeletable) {
		return messages.LinkVerdict_LINK_DENIED, ""
	}
	owner := c.ReleaseWithKey(tenant, dir, r.Key)
	old := c.NamedRelease(tenant, dir, r.Name)
	// The record cannot be applied yet if the offer has other entries, if its key belongs to another release here, or
	// if the files under that key are still being removed.
	if !alone || (owner != nil && (owner.Name != r.Name || owner.Id != r.Id)) || c.Dropping(tenant, dir, r.Key) {
		return messages.LinkVerdict_LINK_INCOMPLETE, ""
	}
	if a := c.receiving(l, dir, in); a != nil {
		return verdictOf(c.ContinueActivation(e, a))
	}
	// A new activation is audited, so it needs room in the audit outbox.
	if refused := c.CheckAuthor(e); refused != nil {
		return verdictOf(refused)
	}
	a := newActivation(l, messages.ActivationRow_RECEIVED, r)
	a.Offered = in.Stamp
	a.Arrived = &messages.Release{}
	// Without a stamp, the activation stores the release and leaves the plain files as they are.
	if link.Compare(in.Stamp.Activation, c.floorAt(l, dir)) >= 0 {
		a.Stamp = in.Stamp.Activation
	}
	switch {
	case old == nil && c.CountReleases(tenant, dir) >= model.MaxReleases:
		return messages.LinkVerdict_LINK_NO_QUOTA, ""
	case old == nil:
		a.NeededFiles = 3 // the record, the key row, and the row that names the current release
	// Both clusters may have published under this name concurrently. The local release's files are kept.
	case old.Key != r.Key && link.MayHaveMissed(l.Row, in.Stamp, local.Stamp):
		a.Loser = old.Key
	}
	return verdictOf(c.StartActivation(e, a))
}

// overtaken reports whether this cluster may have changed a release without the knowledge of an offered record. That
// record would undo the change, so the rights of its last editor count, not only those of the authors of its refs.
func (c *State) overtaken(tenant string, r *messages.Release, in, local *messages.LinkEntry) bool {
	if local.Stamp == nil { // the change is older than the link, or its tombstone has expired
		// A binding outlives its release, and shows that this cluster has had one with this id.
		return c.Binding(tenant, r.Directory, r.Id) != nil
	}
	return !link.Knew(in.Stamp, local.Stamp)
}

// receiving returns the unfinished activation that an earlier offer of the same entry has begun, or nil.
func (c *State) receiving(l *End, dir string, in *messages.LinkEntry) *activation {
	a := c.Activation(l.Row.Scope.Tenant, dir)
	if a == nil || recordOf(a) != in.Path || link.Compare(a.Offered, in.Stamp) != 0 ||
		(in.Release == nil) != (a.Request.Action == messages.ChangeRelease_DELETE) {
		return nil
	}
	return a
}

// verdictOf translates the result of a received activation.
func verdictOf(res *messages.CommandResult) (_ messages.LinkVerdict, unfinished string) {
	switch reason := res.Details[model.DetailReason]; {
	// held_briefly is the limit on unfinished publishes, which passes when one of them ends.
	case res.Unfinished != "" || reason == "directory_busy" || reason == "held_briefly":
		return messages.LinkVerdict_LINK_BUSY, res.Unfinished
	case reason == model.ReasonIDBound:
		return messages.LinkVerdict_LINK_BOUND, ""
	case res.Code == "":
		return messages.LinkVerdict_LINK_DONE, ""
	// The files here are not yet those of the record, so the sender must offer them again.
	case reason == "directory_changed" || reason == "file_unreadable" || reason == model.ReasonUnhashed:
		return messages.LinkVerdict_LINK_INCOMPLETE, ""
	}
	// Every other refusal is reported as a lack of quota.
	return messages.LinkVerdict_LINK_NO_QUOTA, ""
}

// applyRecord stores a received record in place of the release of its name.
func (c *State) applyRecord(e core.Entry, l *End, a *activation) {
	tenant := l.Row.Scope.Tenant
	r := a.Release
	old := c.NamedRelease(tenant, r.Directory, r.Name)
	// A release that was never activated takes the name, and may displace the current one.
	if a.Offered.Activation == nil && old.GetKey() != r.Key {
		c.noteDisplaced(e, l, r)
	}
	if old != nil && old.Key != r.Key {
		// The current release ends without a successor. Its files become plain files, which only a walk sends.
		if old.Current && a.Stamp == nil {
			c.requestWalk(l)
		}
		c.DeleteRelease(e, tenant, old)
	}
	c.StoreRecord(e, tenant, r)
	c.stampRecord(l, recordOf(a), a.Offered)
	c.dequeue(l, recordOf(a))
	if a.Stamp != nil {
		c.SetCurrent(e, tenant, r.Directory, r.Name)
	}
	// Files may have been deleted, which a later replay of lost changes must not undo.
	c.NoteRemoval(e, tenant)
}

// receiveDeletedRelease applies the deletion of a release. The current one stays until its successor has arrived.
func (c *State) receiveDeletedRelease(
	e core.Entry, l *End, in *messages.LinkEntry,
) (_ messages.LinkVerdict, unfinished string) {
	place, _ := release.Parse(in.Path)
	tenant := l.Row.Scope.Tenant
	dir := place.Directory
	local := c.linkEntry(l, in.Path)
	if a := c.receiving(l, dir, in); a != nil {
		return verdictOf(c.ContinueActivation(e, a))
	}
	switch r := c.NamedRelease(tenant, dir, place.Key); {
	case c.CheckIdle(tenant, dir) != nil:
		return messages.LinkVerdict_LINK_BUSY, ""
	// There is no release to delete, or the local one is newer. The deletion may still end the current release below.
	case r == nil || !link.Replaces(in.Stamp, local):
	// The sender has activated a successor that has not arrived yet.
	case r.Current && !in.Stamp.WasCurrent && link.Compare(in.Stamp.Activation, c.floorAt(l, dir)) > 0:
		return messages.LinkVerdict_LINK_CURRENT, ""
	// The sender did not know this state of the release, so an activation first keeps its files as conflicts.
	case !link.Knew(in.Stamp, local.Stamp):
		a := newActivation(l, messages.ActivationRow_RECEIVED, r)
		a.Request.Action = messages.ChangeRelease_DELETE
		a.Pass = messages.ActivationRow_SURVEY
		a.Offered = in.Stamp
		a.Loser = r.Key
		return verdictOf(c.StartActivation(e, a))
	}
	c.applyDeletedRelease(e, l, in)
	return messages.LinkVerdict_LINK_DONE, ""
}

// applyDeletedRelease completes a received deletion. The files of a release that it did not know have been kept.
func (c *State) applyDeletedRelease(e core.Entry, l *End, in *messages.LinkEntry) {
	place, _ := release.Parse(in.Path)
	tenant := l.Row.Scope.Tenant
	dir := place.Directory
	local := c.linkEntry(l, in.Path)
	r := c.NamedRelease(tenant, dir, place.Key)
	floor := c.floorAt(l, dir)
	newer := link.Replaces(in.Stamp, local)
	order := link.Compare(in.Stamp.Activation, floor)
	wasCurrent := endsCurrent(r, local.Stamp, floor)
	if newer && r != nil {
		c.DeleteRelease(e, tenant, r)
		c.NoteRemoval(e, tenant)
	}
	if newer {
		c.noteStamp(l, in.Path, in.Stamp, true)
		c.dequeue(l, in.Path)
	}
	switch {
	// The sender has deleted its current release, and this cluster has no newer activation: none is current.
	case in.Stamp.WasCurrent && in.Stamp.Activation != nil && order >= 0:
		c.SetRow(l.floorKey(dir), in.Stamp.Activation)
		c.SetCurrent(e, tenant, dir, "")
		if order > 0 { // an older release may have arrived since the sender's walk
			c.requestWalk(l)
		}
	case newer && wasCurrent: // the other cluster did not know that it was current
		c.noteDeletedRelease(e, l, in.Path, in.Stamp, true)
	}
}
