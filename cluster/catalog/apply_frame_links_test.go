package catalog_test

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// linked is the part of a frame that concerns one link. messages/links.proto has the keys below root.
type linked struct {
	tree
	scope      *messages.LinkScope
	name, root string
}

func (f *frame) link(row *messages.LinkRow) linked {
	return linked{f.tree(row.Scope.Tenant), row.Scope, "l/" + row.Scope.Name, "e/" + hex16(row.Scope.Id)}
}

func (t tree) linkOver(path string) (linked, bool) {
	for _, key := range t.ix.keysBelow("l/") {
		row := rowBefore[*messages.LinkRow](t.frame, key)
		if link.Covers(row.Scope, t.tenant, path) {
			return t.link(row), true
		}
	}
	return linked{}, false
}

// replicate allows changes of the tombstone, pending and missing rows of a path. It reports whether a link covers it.
func (t tree) replicate(path string) bool {
	l, ok := t.linkOver(path)
	if !ok {
		return false
	}
	l.requeue()
	l.may(l.name, "changes deletions_after missing")
	l.endUploads(uploadName(partOf(link.UploadID(path), "")))
	for _, table := range []string{"d", "p", "w"} {
		l.may(l.root+table+path, "*")
	}
	if place, _ := release.Parse(path); place.Kind == release.KindName {
		l.may(l.name, walkRequest)
		l.dropIncomplete()
	}
	return true
}

// requeue allows changes of the queues. Verify compares them with the pending rows.
func (l linked) requeue() {
	l.mayBelow(l.root+"q", "+ -")
	l.may(l.name, "queues latest_unix_ms misdated_files")
}

func (l linked) remove(fields string) {
	l.may(l.name, fields)
	l.may("x", "unlinked")
	l.dropIncomplete()
}

// dropIncomplete may remove the files and releases that have not arrived completely.
func (l linked) dropIncomplete() {
	for path := range rowsBefore[proto.Message](l.frame, l.root+"w") {
		l.endUploads(uploadName(partOf(link.UploadID(path), "")))
	}
	for _, row := range rowsBefore[*messages.MultipartRow](l.frame, "U/") {
		if link.Covers(l.scope, l.tenant, row.Key) {
			l.endUploads(uploadName(partOf(link.UploadID(row.Key), "")))
		}
	}
	for stored := range rowsBefore[proto.Message](l.frame, l.root+"x") {
		l.may(l.root+"x"+stored, "-")
		if place, _ := release.Parse(stored); l.release(place.Directory, place.Key) == nil {
			l.removeBelow(stored)
		}
	}
}

// stampRelease may stamp and queue the record of a release, and name the content of its files.
func (l linked) stampRelease(r *messages.Release) {
	l.may(l.recordKey(r.Directory, r.Name), "link_stamp")
	l.replicate(release.NamePath(r.Directory, r.Name))
	stored := release.FilesDir(r.Directory, r.Key)
	for name, row := range l.below(stored) {
		l.edit(stored+name, restamped(row))
	}
}

// stampDirectory may give the stamp of an activation to a directory and its current files.
func (l linked) stampDirectory(dir string) {
	l.may(l.root+"r"+dir, "+ value")
	for _, table := range []string{"d", "p", "w"} {
		l.mayBelow(l.root+table+dir, "*")
	}
	for name := range l.below(dir) {
		l.edit(dir+name, "link_stamp")
	}
}

// keepLoser may store a copy of a row, which may be nil, among the conflicts.
func (l linked) keepLoser(path string, row *messages.FileRow) {
	if row != nil {
		l.addVersion(link.ConflictPath(l.scope.Name, path, l.index), row, nil)
	}
}

// receive allows what comes with any incoming change of a path: a conflict, and the end of its upload.
func (l linked) receive(path string) {
	l.replicate(path)
	l.keepLoser(path, l.current(path))
	l.endUploads(uploadName(partOf(link.UploadID(path), "")))
	if model.InReleasesDir(path) {
		l.dropIncomplete()
	}
}

func (l linked) offer(m *messages.ChangeLink) {
	for i, in := range m.GetOffer().GetEntries() {
		l.receive(in.Path)
		if a, hidden := link.HiddenAt(in); hidden {
			l.may(l.bindingKey(a.Directory, "/reserved/"+a.Ref), "+")
		}
		switch place, _ := release.Parse(in.Path); {
		case place.Kind == release.KindName:
			l.offerRecord(in, place)
		case messages.LinkVerdict(l.res.Verdicts[i]) != messages.LinkVerdict_LINK_DONE:
		case place.Kind == release.KindFile:
			l.offerReleaseFile(in, place)
		case in.Row == nil:
			l.delete(in.Path)
		default:
			l.offerFile(in)
		}
	}
}

// offerFile may give new attributes to the content at a path, or at the path from which the file was moved.
func (l linked) offerFile(in *messages.LinkEntry) {
	file, local := link.Attributes(l.tenant, in), l.current(in.Path)
	if from := in.Pending.GetMovedFrom(); link.HasContent(l.current(from), in) {
		file.Digests = file.Digests.WithSHA256(l.current(from).Digests.GetSha256())
		l.writeRow(file, l.current(from), false, "origin")
		l.receive(from)
		l.delete(from)
	}
	if link.HasContent(local, in) {
		file.Digests = file.Digests.WithSHA256(local.Digests.GetSha256())
		l.writeRow(file, local, false)
		if link.SameVersion(local, in.Stamp, in.Row.ModifiedUnixMs) {
			l.writeRow(file, local, true)
		}
	}
}

// offerReleaseFile may copy the same file from the directory or from one of its releases.
func (l linked) offerReleaseFile(in *messages.LinkEntry, place release.Place) {
	paths := []string{place.Directory + place.Relative}
	for id := range rowsBefore[proto.Message](l.frame, l.idKey(place.Directory, "")) {
		paths = append(paths, release.FilesDir(place.Directory, id)+place.Relative)
	}
	for _, path := range paths {
		if row := l.current(path); link.HasContent(row, in) {
			l.shareFile(path)
			l.addVersion(in.Path, row, nil, "modified_unix_ms", restamped(row), sharedCharge)
		}
	}
}

// offerRecord may replace or delete the release of that name, and activate the new one.
func (l linked) offerRecord(in *messages.LinkEntry, place release.Place) {
	dir := place.Directory
	l.switchCurrent(dir)
	l.may(l.root+"r"+dir, "+ value")
	if old := l.release(dir, place.Key); old != nil {
		l.deleteRelease(old)
		for name, row := range l.below(release.FilesDir(dir, old.Key)) {
			l.keepLoser(dir+"@"+old.Name+"/"+name, row)
		}
	}
	r := proto.CloneOf(in.Release)
	if r == nil {
		return
	}
	r.Directory = dir
	l.may(l.root+"x"+release.FilesDir(dir, r.Key), "+")
	l.editRecord(r, "+ release")
	l.indexTags(dir, release.Refs(r)...)
	if in.Stamp.Activation == nil {
		l.replicate(release.NamePath(dir, r.Key))
	}
	l.may(l.idKey(dir, r.Key), "+ deleted deleted_ms")
	if in.Stamp.Activation != nil {
		l.activate(r, release.FilesDir(dir, r.Key))
		for name, row := range l.below(dir) {
			l.keepLoser(dir+name, row)
		}
	}
}

// enqueue may stamp and queue the paths, and the current releases of the directories above them.
func (l linked) enqueue(m *messages.ChangeLink) {
	for _, found := range m.GetEnqueue().GetEntries() {
		path := found.Path
		l.replicate(path)
		l.edit(path, restamped(l.current(path)))
		if place, ok := release.Parse(path); ok {
			path = place.Directory
			if r := l.release(path, place.Key); r != nil {
				l.stampRelease(r)
			}
		}
		for i := range path {
			if r := l.release(path[:i+1], model.LatestRelease); r != nil {
				l.stampRelease(r)
				l.stampDirectory(r.Directory)
			}
		}
	}
}

// ack may dequeue a path only at the change that was sent. A sent release queues its locked and deleted files.
func (l linked) ack(m *messages.ChangeLink) {
	l.requeue()
	for _, ack := range m.GetAck().GetAcks() {
		key := l.root + "p" + ack.Path
		l.may(key, "queue reason")
		l.mayIf(ack.Sent, key, "since_unix_ms first_change cursor")
		l.mayIf(ack.Sent && ack.Change == rowBefore[*messages.LinkPending](l.frame, key).GetChange(), key, "-")
		if place, ok := release.Parse(ack.Path); ok {
			for name := range rowsBefore[proto.Message](l.frame, l.root+"d"+place.Directory) {
				pending := l.root + "p" + place.Directory + name
				l.may(pending, "+")
				l.mayIf(slices.Contains(l.allowed[pending], "-"), pending, "*") // an earlier ack has dequeued it
				l.may(l.name, "changes")
			}
			for name, row := range l.below(place.Directory) {
				if row.Lock != nil {
					l.amend(place.Directory+name, 0, "")
				}
			}
		}
	}
}

// expireLinkRows may remove old tombstones, and all rows of removed links.
func (f *frame) expireLinkRows() {
	f.mayBelow("l/", "swept_ms")
	live := map[string]bool{}
	for _, row := range rowsBefore[*messages.LinkRow](f, "l/") {
		live[hex16(row.Scope.Id)] = true
	}
	for key, old := range f.ix.undo {
		if rest, ok := strings.CutPrefix(key, "e/"); ok {
			due := rest[16] == 'd' &&
				decodeRow("f", old.value).(*messages.FileRow).AgesFromMs+1000*link.TombstoneSeconds <= f.runningMs()
			f.mayIf(due || !live[rest[:16]], key, "-")
		}
	}
}
