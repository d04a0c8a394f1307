package links

import (
	"slices"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// validRecord reports whether the offer of a record, or of its deletion, is well-formed.
func validRecord(in *messages.LinkEntry, place release.Place) bool {
	r := in.Release
	return model.CheckReleaseDirectory(place.Directory) == nil && model.CheckReleaseName(place.Key) == nil &&
		in.Path == release.NamePath(place.Directory, place.Key) && in.Row == nil &&
		(r == nil || r.Name == place.Key && model.IsReleaseID(r.Id) && (r.Staged == "" || model.IsReleaseID(r.Staged)))
}

// receiveRecord applies the record of a release if all its files are there. It activates the release unless the
// directory has had a newer activation. alone says that the offer has no other entries: a log entry gives a path only
// one version.
func (c *State) receiveRecord(e core.Entry, l *End, in *messages.LinkEntry, alone bool) messages.LinkVerdict {
	place, _ := release.Parse(in.Path)
	tenant, dir, local := l.Row.Scope.Tenant, place.Directory, c.linkEntry(l, in.Path)
	if link.Compare(in.Stamp, local.Stamp) < 0 {
		return messages.LinkVerdict_LINK_DONE
	}
	if !alone {
		return messages.LinkVerdict_LINK_INCOMPLETE
	}
	r := release.Record(in.Release)
	r.Directory = dir
	files, complete := c.completeFiles(tenant, r)
	if !complete {
		return messages.LinkVerdict_LINK_INCOMPLETE
	}
	activation, old := in.Stamp.Activation, c.FindRelease(tenant, dir, r.Name)
	activates := activation != nil && link.Compare(activation, c.floorAt(l, dir)) >= 0
	var change contentChange
	var losers []*messages.ListedFile
	var refused *messages.CommandResult
	if activates {
		change, losers, refused = c.planActivation(l, dir, files, activation)
	}
	replaces := old != nil && old.Id != r.Id
	if replaces && link.MayHaveMissed(l.Row, in.Stamp, local.Stamp) {
		losers = append(losers, c.losingFiles(tenant, old)...)
	}
	if old == nil {
		change.more.Files += 3 // the record, the id row, and the row that names the current release
	}
	if refused != nil || !c.roomForLosers(tenant, losers, change.more) ||
		old == nil && c.CountReleases(tenant, dir) >= model.MaxReleases {
		return messages.LinkVerdict_LINK_NO_QUOTA
	}
	c.keepLosers(e, l, losers)
	if replaces {
		if old.Current && !activates {
			c.requestWalk(l)
		}
		c.DeleteRelease(e, tenant, old)
	}
	c.StoreRecord(e, tenant, r)
	c.stampRecord(l, in.Path, in.Stamp)
	c.dequeue(l, in.Path)
	if activates {
		c.applyActivation(e, l, r, change, activation)
	}
	c.NoteRemoval(e, tenant)
	return messages.LinkVerdict_LINK_DONE
}

// completeFiles returns the stored files of a release, and reports whether they are all of them, and readable.
func (c *State) completeFiles(tenant string, r *messages.Release) ([]*messages.ListedFile, bool) {
	stored, _ := c.ContentOf(tenant, release.FilesDir(r.Directory, r.Id), model.MaxAtomicFiles)
	found := &messages.Release{}
	for _, f := range stored.Files {
		release.AddFile(found, f)
	}
	owner := c.FindRelease(tenant, r.Directory, r.Id)
	return stored.Files, release.Intact(r, found) && (owner == nil || owner.Name == r.Name) &&
		!c.Dropping(tenant, r.Directory, r.Id) &&
		!slices.ContainsFunc(stored.Files, func(f *messages.ListedFile) bool { return c.Unreadable(f.Row) })
}

// contentChange makes a directory equal to a release.
type contentChange struct {
	files   []releases.PlannedFile
	removed []*messages.ListedFile
	more    quota.Usage
}

// planActivation plans the changes of the paths that have no newer one. It also returns the plain files that the
// activation replaces and may not have known.
func (c *State) planActivation(
	l *End, dir string, files []*messages.ListedFile, activation *messages.LinkStamp,
) (change contentChange, losers []*messages.ListedFile, refused *messages.CommandResult) {
	tenant := l.Row.Scope.Tenant
	present, refused := c.ContentOf(tenant, dir, releases.MaxReplacedFiles)
	replaced := func(path string, unchanged bool) (*messages.LinkEntry, bool) {
		local := c.linkEntry(l, dir+path)
		if !link.Replaces(activation, local) {
			return nil, false
		}
		if local.Row != nil && !unchanged && !local.Stamp.GetPublished() &&
			link.MayHaveMissed(l.Row, activation, local.Stamp) {
			losers = append(losers, &messages.ListedFile{Path: local.Path, Row: local.Row})
		}
		return local, true
	}
	inRelease := make(map[string]bool, len(files))
	for _, f := range files {
		inRelease[f.Path] = true
		plain := c.FileAt(namespace.FileKey(tenant, dir+f.Path))
		same := releases.SameFile(plain, f.Row)
		if local, ok := replaced(f.Path, same); ok {
			p := releases.PlannedFile{Path: f.Path, Row: f.Row, Plain: plain, Unchanged: same && !local.Lost}
			change.files, change.more = append(change.files, p), change.more.Plus(c.ChargeToWrite(tenant, dir, p))
		}
	}
	for _, f := range present.Files {
		if inRelease[f.Path] {
			continue
		}
		if _, ok := replaced(f.Path, false); ok {
			change.removed = append(change.removed, f)
			change.more.Files += c.RowsToRemove(tenant, dir+f.Path, f.Row)
		}
	}
	return change, losers, refused
}

// applyActivation carries out the plan of an activation of the other cluster.
func (c *State) applyActivation(
	e core.Entry, l *End, r *messages.Release, change contentChange, activation *messages.LinkStamp,
) {
	tenant := l.Row.Scope.Tenant
	var files []*messages.ListedFile
	for _, f := range change.files {
		c.WritePlain(e, tenant, r, f)
		files = append(files, &messages.ListedFile{Path: f.Path, Row: f.Row})
	}
	for _, f := range change.removed {
		c.RemoveFile(e, tenant, r.Directory+f.Path, f.Row)
		c.dequeue(l, r.Directory+f.Path)
	}
	c.stampDirectory(l, r.Directory, files, activation)
	c.SetCurrent(e, tenant, r.Directory, r.Name)
}

// receiveDeletedRelease applies the deletion of a release. The current one stays until its successor has arrived.
func (c *State) receiveDeletedRelease(e core.Entry, l *End, in *messages.LinkEntry) messages.LinkVerdict {
	place, _ := release.Parse(in.Path)
	tenant, dir, local := l.Row.Scope.Tenant, place.Directory, c.linkEntry(l, in.Path)
	r, floor := c.FindRelease(tenant, dir, place.Key), c.floorAt(l, dir)
	newer, order := link.Replaces(in.Stamp, local), link.Compare(in.Stamp.Activation, floor)
	endsCurrent := r.GetCurrent() || local.Stamp.GetWasCurrent() && link.Compare(local.Stamp.Activation, floor) == 0
	if newer && r.GetCurrent() && !in.Stamp.WasCurrent && order > 0 {
		return messages.LinkVerdict_LINK_CURRENT
	}
	if newer && r != nil {
		var losers []*messages.ListedFile
		if !link.Knew(in.Stamp, local.Stamp) {
			losers = c.losingFiles(tenant, r)
		}
		if !c.roomForLosers(tenant, losers, quota.Usage{}) {
			return messages.LinkVerdict_LINK_NO_QUOTA
		}
		c.keepLosers(e, l, losers)
		c.DeleteRelease(e, tenant, r)
		c.NoteRemoval(e, tenant)
	}
	if newer {
		c.noteStamp(l, in.Path, in.Stamp, true)
		c.dequeue(l, in.Path)
	}
	switch {
	case in.Stamp.WasCurrent && in.Stamp.Activation != nil && order >= 0:
		c.SetRow(l.floorKey(dir), in.Stamp.Activation)
		c.SetCurrent(e, tenant, dir, "")
		if order > 0 { // an older release may have arrived since the sender's walk
			c.requestWalk(l)
		}
	case newer && endsCurrent && floor != nil: // the other cluster did not know that it was current
		c.noteDeletedRelease(e, l, in.Path, in.Stamp, true)
	}
	return messages.LinkVerdict_LINK_DONE
}

// losingFiles returns the files of a release that has lost a conflict, at the paths of its name.
func (c *State) losingFiles(tenant string, r *messages.Release) []*messages.ListedFile {
	stored, _ := c.ContentOf(tenant, release.FilesDir(r.Directory, r.Id), model.MaxAtomicFiles)
	for _, f := range stored.Files {
		f.Path = r.Directory + "@" + r.Name + "/" + f.Path
	}
	return stored.Files
}

// roomForLosers reports whether the quota has room for copies of files, and for more.
func (c *State) roomForLosers(tenant string, losers []*messages.ListedFile, more quota.Usage) bool {
	for _, f := range losers {
		more = more.Plus(quota.Charged(f.Row))
	}
	return c.CheckQuota(tenant, more) == nil
}

func (c *State) keepLosers(e core.Entry, l *End, losers []*messages.ListedFile) {
	for _, f := range losers {
		c.keepConflict(e, l, f.Path, f.Row)
	}
}
