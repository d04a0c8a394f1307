package catalog

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// validRecord reports whether the offer of a record, or of its deletion, is well-formed.
func validRecord(in *messages.LinkEntry, place release.Place) bool {
	r := release.FromRecord(place.Directory, in.Row)
	return model.CheckReleaseDirectory(place.Directory) == nil && model.CheckReleaseName(place.Key) == nil &&
		in.Path == release.NamePath(place.Directory, place.Key) &&
		(r == nil || r.Name == place.Key && model.IsReleaseID(r.Id) && validMeta(in.Row.Meta))
}

// receiveRecord applies the record of a release if all its files are there. It activates the release unless the
// directory has had a newer activation. alone says that the offer has no other entries: a log entry gives a path only
// one version.
func (c *Catalog) receiveRecord(e entry, l *linkEnd, in *messages.LinkEntry, alone bool) messages.LinkVerdict {
	place, _ := release.Parse(in.Path)
	tenant, dir, local := l.row.Scope.Tenant, place.Directory, c.linkEntry(l, in.Path)
	if link.Compare(in.Stamp, local.Stamp) < 0 {
		return messages.LinkVerdict_LINK_DONE
	}
	if !alone {
		return messages.LinkVerdict_LINK_INCOMPLETE
	}
	r := release.FromRecord(dir, in.Row)
	files, complete := c.completeFiles(tenant, r)
	if complete && link.Replaces(in.Stamp, local) && c.releaseContent(tenant, r) != in.Stamp.Content {
		return c.makeWayFor(e, l, in, local, r)
	}
	if !complete {
		return messages.LinkVerdict_LINK_INCOMPLETE
	}
	activation, old := in.Stamp.Activation, c.findRelease(tenant, dir, r.Name)
	activates := activation != nil && link.Compare(activation, c.floorAt(l, dir)) >= 0
	var change contentChange
	var losers []*messages.ListedFile
	var refused *messages.CommandResult
	if activates {
		change, losers, refused = c.planActivation(l, dir, files, activation)
	}
	replaces := old != nil && old.Id != r.Id
	if replaces && link.MayHaveMissed(l.row, in.Stamp, local.Stamp) {
		losers = append(losers, c.losingFiles(tenant, old)...)
	}
	if old == nil {
		change.rows += 3 // the record, the id row, and the row that names the current release
	}
	if refused != nil || !c.roomForLosers(tenant, losers, quota.Usage{Bytes: change.bytes, Files: change.rows}) ||
		old == nil && len(c.keysBelow(fileKey(tenant, release.NamePath(dir, "")))) >= model.MaxReleases {
		return messages.LinkVerdict_LINK_NO_QUOTA
	}
	c.keepLosers(e, l, losers)
	if replaces {
		if old.Current && !activates {
			c.requestWalk(l)
		}
		c.deleteRelease(e, tenant, old)
	}
	c.storeRecord(e, tenant, r)
	c.stampPath(e, l, in.Path, c.fileAt(fileKey(tenant, in.Path)), proto.CloneOf(in.Stamp))
	c.dequeue(l, in.Path)
	if activates {
		c.applyActivation(e, l, r, change, activation)
	}
	c.noteRemoval(e, tenant)
	return messages.LinkVerdict_LINK_DONE
}

// makeWayFor removes a release that has the id of an incoming one and other content, because their files have the same
// stored paths. The plain files stay until the incoming release is complete.
func (c *Catalog) makeWayFor(
	e entry, l *linkEnd, in, local *messages.LinkEntry, r *messages.Release,
) messages.LinkVerdict {
	tenant := l.row.Scope.Tenant
	old := c.findRelease(tenant, r.Directory, r.Name)
	if old.GetId() != r.Id {
		c.dropIncomplete(l, release.FilesDir(r.Directory, r.Id))
		return messages.LinkVerdict_LINK_INCOMPLETE
	}
	if link.MayHaveMissed(l.row, in.Stamp, local.Stamp) {
		losers := c.losingFiles(tenant, old)
		if !c.roomForLosers(tenant, losers, quota.Usage{}) {
			return messages.LinkVerdict_LINK_NO_QUOTA
		}
		c.keepLosers(e, l, losers)
	}
	c.deleteRelease(e, tenant, old)
	c.dequeue(l, in.Path)
	c.noteRemoval(e, tenant)
	return messages.LinkVerdict_LINK_INCOMPLETE
}

// completeFiles returns the stored files of a release, and reports whether they are all of them, and readable.
func (c *Catalog) completeFiles(tenant string, r *messages.Release) ([]*messages.ListedFile, bool) {
	stored, _ := c.contentOf(tenant, release.FilesDir(r.Directory, r.Id), model.MaxReleaseFiles)
	found := release.Describe(r.Directory, r.Name, stored.files)
	return stored.files, found.Id == r.Id && found.Digest == r.Digest && found.Files == r.Files && r.Files > 0 &&
		found.SizeBytes == r.SizeBytes &&
		!slices.ContainsFunc(stored.files, func(f *messages.ListedFile) bool { return c.unreadable(f.Row) })
}

// planActivation is planContent for the paths that have no newer change. It also returns the plain files that the
// activation replaces and may not have known.
func (c *Catalog) planActivation(
	l *linkEnd, dir string, files []*messages.ListedFile, activation *messages.LinkStamp,
) (change contentChange, losers []*messages.ListedFile, refused *messages.CommandResult) {
	tenant := l.row.Scope.Tenant
	all, refused := c.planContent(tenant, dir, files)
	change.dir = dir
	replaced := func(path string, unchanged bool) (*messages.LinkEntry, bool) {
		local := c.linkEntry(l, dir+path)
		if !link.Replaces(activation, local) {
			return nil, false
		}
		if local.Row != nil && !unchanged && !local.Stamp.GetPublished() &&
			link.MayHaveMissed(l.row, activation, local.Stamp) {
			losers = append(losers, &messages.ListedFile{Path: local.Path, Row: local.Row})
		}
		return local, true
	}
	for _, f := range all.files {
		if local, ok := replaced(f.path, f.unchanged); ok {
			if f.unchanged = f.unchanged && !local.Lost; !f.unchanged {
				change.rows += 1 - c.freedBy(tenant, local.Path, f.plain).Files
				change.bytes += quota.ChargeSharedMeta(f.row.Meta)
			}
			change.files = append(change.files, f)
		}
	}
	for _, f := range all.removed {
		if _, ok := replaced(f.Path, false); ok {
			change.removed = append(change.removed, f)
			change.rows += c.rowsToRemove(tenant, dir+f.Path, f.Row)
		}
	}
	return change, losers, refused
}

// applyActivation carries out the plan of an activation of the other cluster.
func (c *Catalog) applyActivation(
	e entry, l *linkEnd, r *messages.Release, change contentChange, activation *messages.LinkStamp,
) {
	tenant := l.row.Scope.Tenant
	var files []*messages.ListedFile
	for _, f := range change.files {
		if c.shareCharge(e, tenant, f.row) {
			c.setRow(fileKey(tenant, release.FilesDir(r.Directory, r.Id)+f.path), f.row)
		}
		files = append(files, &messages.ListedFile{Path: f.path, Row: f.row})
	}
	c.replaceContent(e, tenant, change)
	for _, f := range change.removed {
		c.dequeue(l, r.Directory+f.Path)
	}
	c.stampDirectory(l, r.Directory, files, activation)
	c.setCurrent(e, tenant, r.Directory, r.Name)
}

// receiveDeletedRelease applies the deletion of a release. The current one stays until its successor has arrived.
func (c *Catalog) receiveDeletedRelease(e entry, l *linkEnd, in *messages.LinkEntry) messages.LinkVerdict {
	place, _ := release.Parse(in.Path)
	tenant, dir, local := l.row.Scope.Tenant, place.Directory, c.linkEntry(l, in.Path)
	r, floor := c.findRelease(tenant, dir, place.Key), c.floorAt(l, dir)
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
		c.deleteRelease(e, tenant, r)
		c.noteRemoval(e, tenant)
	}
	if newer {
		c.noteStamp(l, in.Path, in.Stamp, true)
		c.dequeue(l, in.Path)
	}
	switch {
	case in.Stamp.WasCurrent && in.Stamp.Activation != nil && order >= 0:
		c.setRow(l.floorKey(dir), in.Stamp.Activation)
		c.setCurrent(e, tenant, dir, "")
	case newer && endsCurrent && floor != nil: // the other cluster did not know that it was current
		c.noteDeletedRelease(e, l, in.Path, in.Stamp, true)
	}
	return messages.LinkVerdict_LINK_DONE
}

// losingFiles returns the files of a release that has lost a conflict, at the paths of its name.
func (c *Catalog) losingFiles(tenant string, r *messages.Release) []*messages.ListedFile {
	stored, _ := c.contentOf(tenant, release.FilesDir(r.Directory, r.Id), model.MaxReleaseFiles)
	for _, f := range stored.files {
		f.Path = r.Directory + "@" + r.Name + "/" + f.Path
	}
	return stored.files
}

// roomForLosers reports whether the quota has room for copies of files, and for more.
func (c *Catalog) roomForLosers(tenant string, losers []*messages.ListedFile, more quota.Usage) bool {
	for _, f := range losers {
		more = more.Plus(quota.Charged(f.Row))
	}
	return c.checkQuota(tenant, more) == nil
}

func (c *Catalog) keepLosers(e entry, l *linkEnd, losers []*messages.ListedFile) {
	for _, f := range losers {
		c.keepConflict(e, l, f.Path, f.Row)
	}
}
