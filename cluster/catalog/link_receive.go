package catalog

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// receiveFile applies a write that brings a change of the other cluster. An outdated one succeeds and changes nothing.
func (c *Catalog) receiveFile(e entry, file *messages.FileAttributes) *messages.CommandResult {
	if model.InReleasesDir(file.Path) {
		return c.receiveReleaseFile(e, file)
	}
	l := c.linkOver(file.Tenant, file.Path)
	if l == nil || !validStamp(l, file.LinkStamp) {
		return refuse("no_link")
	}
	local := c.linkEntry(l, file.Path)
	if !link.Replaces(file.LinkStamp, local) {
		return &messages.CommandResult{Version: e.index}
	}
	incoming := &messages.LinkEntry{Stamp: file.LinkStamp, Row: &messages.FileRow{
		SizeBytes: file.SizeBytes, Crc32C: file.Crc32C, ModifiedUnixMs: file.ModifiedUnixMs,
	}}
	charge := c.chargeFor(file)
	if e.cmd.GetComposeFile() != nil {
		charge = quota.Usage{Bytes: quota.ChargeMeta(file.Meta)} // its parts count already
	}
	if refused := c.checkRoom(l, incoming, local, charge); refused != nil {
		return refused
	}
	res := c.dispatch(e)
	if res.GetCode() == "" {
		c.received(e, l, incoming, local)
	}
	return res
}

// validStamp reports whether a stamp from the other cluster can be stored.
func validStamp(l *linkEnd, s *messages.LinkStamp) bool {
	return link.ValidStamp(s, l.row.Scope.Id) && link.ValidActivation(s)
}

// checkRoom refuses an incoming change that does not fit the quota, together with the file that it must keep.
func (c *Catalog) checkRoom(
	l *linkEnd, incoming, local *messages.LinkEntry, charge quota.Usage,
) *messages.CommandResult {
	if link.HasContent(local.Row, incoming) && c.changesInPlace(local.Row, incoming) {
		return c.checkQuota(l.row.Scope.Tenant, charge.Minus(c.charged(local.Row)))
	}
	if link.Conflicts(incoming, local) {
		charge = charge.Plus(c.charged(local.Row))
	}
	return c.checkQuota(l.row.Scope.Tenant, charge.Minus(c.freedBy(l.row.Scope.Tenant, local.Path, local.Row)))
}

// received completes an incoming change that has replaced the local state. It keeps the loser of a conflict, whose
// manifest is still there because garbage is swept at the end of the entry. The change is not queued, so nothing goes
// back to the cluster that it came from.
func (c *Catalog) received(e entry, l *linkEnd, incoming, local *messages.LinkEntry) {
	if link.Conflicts(incoming, local) {
		c.keepConflict(e, l, local.Path, local.Row)
	}
	c.noteStamp(l, local.Path, incoming.Stamp, incoming.Row == nil)
	c.dequeue(l, local.Path)
	c.dropFiles(l, c.arriving(l, local.Path))
}

// keepConflict stores the file that has lost a conflict at a path.
func (c *Catalog) keepConflict(e entry, l *linkEnd, path string, row *messages.FileRow) {
	tenant, kept := l.row.Scope.Tenant, link.ConflictPath(l.row.Scope.Name, path, e.index)
	c.renew(row, e.index)
	c.share(row)
	c.addVersion(e, tenant, kept, c.fileAt(fileKey(tenant, kept)), row)
}

// checkEntries refuses entries whose paths are outside of a link, or repeat.
func (c *Catalog) checkEntries(l *linkEnd, entries []*messages.LinkEntry) *messages.CommandResult {
	scope, seen := l.row.Scope, make(map[string]bool, len(entries))
	for i, in := range entries {
		path := in.GetPath()
		valid := c.checkName(scope.Tenant, path) == nil
		if place, ok := release.Parse(path); ok {
			valid = place.Kind == release.KindName && validRecord(in, place) ||
				place.Kind == release.KindFile && in.Row != nil
		}
		if i >= link.MaxEntries || seen[path] || !valid || !link.Covers(scope, scope.Tenant, path) {
			return badField("entries")
		}
		seen[path] = true
	}
	return nil
}

// applyOffer applies the changes of the other cluster that need no content from it, and says which ones do.
func (c *Catalog) applyOffer(e entry, l *linkEnd, entries []*messages.LinkEntry) *messages.CommandResult {
	if refused := c.checkEntries(l, entries); refused != nil {
		return refused
	}
	for _, in := range entries {
		if place, _ := release.Parse(in.Path); !validStamp(l, in.Stamp) ||
			in.Row != nil && place.Kind != release.KindName &&
				c.checkAttributes(e, link.Attributes(l.row.Scope.Tenant, in)) != nil {
			return badField("entries")
		}
	}
	res := &messages.CommandResult{Version: e.index, Verdicts: make([]byte, len(entries))}
	moved := make([]*messages.LinkEntry, len(entries)) // read first: other entries may replace or delete them
	for i, in := range entries {
		if from := in.Pending.GetMovedFrom(); c.linkOver(l.row.Scope.Tenant, from) == l {
			moved[i] = c.linkEntry(l, from)
		}
	}
	deleted := false // an entry deletes the files of one release; the driver offers the others again
	for i, in := range entries {
		place, _ := release.Parse(in.Path)
		verdict := messages.LinkVerdict_LINK_DONE
		switch {
		case place.Kind == release.KindFile:
			verdict = c.applyOfferedReleaseFile(e, l, in)
		case place.Kind == release.KindName && in.Row == nil:
			stored := c.exists(fileKey(l.row.Scope.Tenant, in.Path))
			if stored && deleted {
				verdict = messages.LinkVerdict_LINK_INCOMPLETE
				break
			}
			deleted = deleted || stored
			verdict = c.receiveDeletedRelease(e, l, in)
		case place.Kind == release.KindName:
			verdict = c.receiveRecord(e, l, in, len(entries) == 1)
		case !model.InStaging(in.Path): // staged files are never linked
			verdict = c.applyOffered(e, l, in, moved[i])
		}
		res.Verdicts[i] = byte(verdict)
		if verdict != messages.LinkVerdict_LINK_DONE && in.Row != nil && place.Kind != release.KindFile {
			c.noteMissing(l, in, len(entries) == 1)
		}
	}
	c.checkReleaseRoom(l, entries, res.Verdicts)
	return res
}

// applyOffered applies one entry of an offer, if it can. moved is what its file's earlier path held before the
// offer, or nil.
func (c *Catalog) applyOffered(e entry, l *linkEnd, in, moved *messages.LinkEntry) messages.LinkVerdict {
	tenant, local := l.row.Scope.Tenant, c.linkEntry(l, in.Path)
	if !link.Replaces(in.Stamp, local) {
		return messages.LinkVerdict_LINK_DONE
	}
	if c.Newest(tenant, in.Path).GetVersion() == e.index { // an entry gives a path one version
		return messages.LinkVerdict_LINK_SEND
	}
	source := local
	if moved != nil && !link.HasContent(local.Row, in) {
		source = moved
	}
	verdict := messages.LinkVerdict_LINK_SEND
	switch has := !source.Lost && link.HasContent(source.Row, in); {
	case in.Row == nil, has && source.Row.Tier == in.Row.Tier:
		verdict = messages.LinkVerdict_LINK_DONE
	case has && source == local:
		verdict = messages.LinkVerdict_LINK_REUSE
	}
	var charge quota.Usage
	if in.Row != nil {
		charge = c.chargeFor(link.Attributes(tenant, in))
	}
	if verdict != messages.LinkVerdict_LINK_DONE {
		return c.awaitContent(l, in, local, charge, verdict)
	}
	removal := &messages.LinkEntry{Path: source.Path, Stamp: in.MovedStamp}
	moves := in.Row != nil && source != local && source.Row.Version == c.Version(tenant, source.Path, 0).GetVersion() &&
		validStamp(l, removal.Stamp) &&
		link.Replaces(removal.Stamp, source) && !link.Conflicts(removal, source)
	if moves {
		charge = charge.Minus(c.freedBy(tenant, source.Path, source.Row))
	}
	if c.checkRoom(l, in, local, charge) != nil {
		return messages.LinkVerdict_LINK_NO_QUOTA
	}
	if in.Row == nil {
		// without a file, only the tombstone is left
		c.deleteFile(e, &messages.DeleteFile{Tenant: tenant, Path: in.Path})
	} else {
		file := link.Attributes(tenant, in)
		file.Conditions = &messages.Conditions{SameContent: c.changesInPlace(local.Row, in)}
		row := c.newRow(e, file)
		row.Extents, row.Manifest, row.ManifestExtents =
			source.Row.Extents, source.Row.Manifest, source.Row.ManifestExtents
		c.share(row)
		c.replaceFile(e, file, fileKey(tenant, in.Path), proto.CloneOf(local.Row), row)
	}
	c.received(e, l, in, local)
	if moves {
		c.applyOffered(e, l, removal, nil)
	}
	return messages.LinkVerdict_LINK_DONE
}

// maxWholeBytes is the size above which content always arrives in parts.
const maxWholeBytes = 4 << 20

// awaitContent returns the verdict if the quota has room for a file that must be sent. Its parts count in addition to
// the file they replace. The parts of a file that cannot fit are dropped, so they do not block other files.
func (c *Catalog) awaitContent(
	l *linkEnd, in, local *messages.LinkEntry, charge quota.Usage, verdict messages.LinkVerdict,
) messages.LinkVerdict {
	parts := c.arriving(l, in.Path)
	for _, part := range parts {
		charge = charge.Minus(quota.Charged(part.Row))
	}
	inParts := len(parts) > 0 || in.Row.SizeBytes > maxWholeBytes
	if len(parts) > model.MaxListLimit || // not all of them were counted
		c.checkRoom(l, in, local, charge) == nil && (!inParts || c.checkQuota(l.row.Scope.Tenant, charge) == nil) {
		return verdict
	}
	c.dropFiles(l, parts)
	return messages.LinkVerdict_LINK_NO_QUOTA
}

// arriving returns the first page of the parts in which a path is arriving, and their record, or nothing. Further parts
// expire once the record is gone.
func (c *Catalog) arriving(l *linkEnd, path string) []*messages.ListedFile {
	tenant, id := l.row.Scope.Tenant, link.UploadID(path)
	record := c.fileAt(fileKey(tenant, model.UploadsDir+id))
	if record == nil {
		return nil
	}
	parts, _, _ := c.List(tenant, model.PartsDir+id+"/", "", "", model.MaxListLimit)
	return append(parts, &messages.ListedFile{Path: model.UploadsDir + id, Row: record})
}

// orphanPart reports whether a write, which may be nil, stores a part for a link's upload that has ended.
func (c *Catalog) orphanPart(file *messages.FileAttributes) bool {
	return strings.HasPrefix(file.GetPath(), model.PartsDir+link.UploadPrefix) &&
		!c.exists(fileKey(file.Tenant, recordOf(file.Path)))
}

func (c *Catalog) dropFiles(l *linkEnd, files []*messages.ListedFile) {
	for _, f := range files {
		c.dropRow(l.row.Scope.Tenant, f.Path, f.Row)
	}
}
