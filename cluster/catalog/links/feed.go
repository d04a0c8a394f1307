package links

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// DispatchLinked is dispatch with what links add to it: a client's change of a linked path is refused in a target, and
// otherwise stamped and queued. The rules of files know nothing of links.
func (c *State) DispatchLinked(e core.Entry) *messages.CommandResult {
	file := cmp.Or(e.Cmd.GetPutFile().GetFile(), e.Cmd.GetCommitUpload().GetFile(), e.Cmd.GetComposeFile().GetFile())
	// A part changes no path. Only the completion of its upload does.
	if file.GetPart() != nil {
		return c.ApplyLocal(e)
	}
	// A write with a stamp comes from the other cluster.
	if file.GetLinkStamp() != nil {
		return c.receiveFile(e, file)
	}
	if len(c.Links) == 0 {
		return c.ApplyLocal(e)
	}
	move := e.Cmd.GetMoveDirectory()
	if move != nil {
		// Linked makes the rename include the link's rows in the forecast of its work.
		e.Linked = c.overlapsLink(move.Tenant, move.From) || c.overlapsLink(move.Tenant, move.To)
		if !e.Linked {
			return c.ApplyLocal(e)
		}
	}
	// Read the paths that the command may change, apply it, and then queue those that differ.
	var before []*messages.LinkEntry
	tenant, paths := c.pathsOf(e.Cmd, file)
	listing := c.Work() // a rename lists its directory again
	for _, path := range paths {
		switch l := c.LinkOver(tenant, path); {
		case l == nil:
		// A rename must fit into one log entry, and the reads of this loop count. Refuse it as soon as it cannot fit.
		case move != nil && !c.Affords(listing):
			return releases.TooLargeToRename(move)
		case !link.Writable(l.Row):
			return l.readOnly()
		case e.Cmd.GetChangeRelease().GetAction() == messages.ChangeRelease_DELETE:
			return c.deleteLinkedRelease(e, l, e.Cmd.GetChangeRelease())
		default:
			before = append(before, c.linkEntry(l, path))
		}
	}
	res := c.ApplyLocal(e)
	// A refused rename has changed nothing, so its many paths are not read again.
	if move != nil && res.GetCode() != "" {
		return res
	}
	for _, old := range before {
		c.noteIfChanged(e, c.LinkOver(tenant, old.Path), old, keepsContent(e.Cmd, file, old.Row))
	}
	return res
}

// readOnly returns the refusal of a client's change in a link that is not writable.
func (l *End) readOnly() *messages.CommandResult {
	if l.Row.Terms.Role.Switching {
		return refusal.New("link_switching", "link", l.Row.Scope.Name)
	}
	return refusal.New("link_target", "link", l.Row.Scope.Name)
}

func (c *State) noteIfChanged(e core.Entry, l *End, old *messages.LinkEntry, sameBytes bool) {
	row := c.FileAt(namespace.FileKey(l.Row.Scope.Tenant, old.Path))
	if row.GetVersion() != old.Row.GetVersion() || !proto.Equal(row, old.Row) {
		c.noteChange(e, l, old, row, sameBytes)
	}
}

// pathsOf returns the paths whose current file a command may change. The target of a move comes first, so that it is
// sent while the other cluster still has the content at the source.
func (c *State) pathsOf(cmd *messages.Command, file *messages.FileAttributes) (tenant string, paths []string) {
	switch k := cmd.Kind.(type) {
	case *messages.Command_DeleteFile:
		return k.DeleteFile.GetTenant(), []string{k.DeleteFile.GetPath()}
	case *messages.Command_MoveFile:
		return k.MoveFile.GetTenant(), []string{k.MoveFile.GetTo(), k.MoveFile.GetFrom()}
	case *messages.Command_MoveDirectory:
		return k.MoveDirectory.GetTenant(), c.renamedPaths(k.MoveDirectory)
	case *messages.Command_ChangeRelease: // activations call the Linker, and leases belong to one cluster
		if m := k.ChangeRelease; release.CheckChange(m) == nil && (m.Action == messages.ChangeRelease_DELETE ||
			m.Action == messages.ChangeRelease_SET_KEEP || m.Action == messages.ChangeRelease_STAGE ||
			m.Action == messages.ChangeRelease_TAG || m.Action == messages.ChangeRelease_UNTAG) {
			// The directory is no file. It is returned so that the caller finds its link, and refuses the command in a
			// target.
			return m.Tenant, []string{m.Directory}
		}
		return "", nil
	case *messages.Command_ChangeVersion:
		tenant := k.ChangeVersion.GetTenant()
		path := k.ChangeVersion.GetPath()
		if k.ChangeVersion.GetAction() == messages.ChangeVersion_ROLL_BACK {
			var deleted []string // come last, so that they wait for the restored files
			for _, step := range k.ChangeVersion.Steps {
				// A step without a version deletes its path.
				if step.GetVersionId() == 0 {
					deleted = append(deleted, step.GetPath())
				} else {
					paths = append(paths, step.GetPath())
				}
			}
			return tenant, append(paths, deleted...)
		}
		if l := c.LinkOver(tenant, path); l != nil && !link.Writable(l.Row) &&
			k.ChangeVersion.GetAction() == messages.ChangeVersion_SET_LOCK {
			return "", nil // a link releases no lock, so the target's clients must be able to
		}
		row := c.Version(tenant, path, k.ChangeVersion.GetVersionId())
		// Unless it is restored, a change of a version that is not the newest leaves the current file as it is.
		if k.ChangeVersion.GetAction() != messages.ChangeVersion_RESTORE &&
			row.VersionID() != c.Newest(tenant, path).VersionID() {
			return "", nil // each cluster keeps a separate history
		}
		return tenant, []string{path}
	}
	return file.GetTenant(), []string{file.GetPath()}
}

// keepsContent reports whether a write gives a file only another tier or other attributes.
func keepsContent(cmd *messages.Command, file *messages.FileAttributes, old *messages.FileRow) bool {
	return (file != nil && namespace.SameContent(file, old)) || cmd.GetComposeFile().GetOwnVersion() != 0
}

// noteChange stamps and queues a local change of a path. row is its new file, or nil.
func (c *State) noteChange(e core.Entry, l *End, old *messages.LinkEntry, row *messages.FileRow, sameBytes bool) {
	// stampPath takes the content name from this stamp. With the same name, the bytes need not be sent again.
	if row != nil && sameBytes {
		row.LinkStamp = old.Row.GetLinkStamp()
	}
	stamp := link.Next(l.Row, old.Stamp, c.linkOrigin(), e.Cmd.ProposedUnixMs)
	// Another tier, other tags or an expiry must not undo a write or an activation. Such a minor change gets the lowest
	// time after the old stamp, so that it loses against a concurrent write in the other cluster.
	minor := e.ByRule || link.SameVersion(old.Row, row.GetLinkStamp(), row.GetModifiedUnixMs())
	switch coming := c.comingStamp(l, old); {
	// An activation is about to replace this path. The old stamp stays and nothing is queued, so that it still does.
	case coming != nil && (minor || sameBytes || row.VersionID() == old.Row.VersionID()):
		if old.Stamp != nil {
			c.stampPath(e, l, old.Path, row, old.Stamp)
		}
		return
	// A client's write follows that activation, although the activation has not reached the path yet.
	case coming != nil:
		stamp = link.NextAfter(l.Row, old.Stamp, coming, c.linkOrigin(), e.Cmd.ProposedUnixMs)
	case minor && old.Stamp != nil:
		stamp.Epoch = old.Stamp.Epoch
		stamp.TimeUs = old.Stamp.TimeUs + 1
	}
	c.stampPath(e, l, old.Path, row, stamp)
	p := c.newPending(e, l, row.GetSizeBytes())
	unsent := []*messages.LinkPending{c.dequeue(l, old.Path)}
	// Overtaken means that the deleted file was never sent, and was no short-lived temporary one.
	if from := movedFrom(e.Cmd, old.Path); row == nil {
		p.Queue = messages.LinkQueue_LINK_DELETED
		if from == "" && link.Overtaken(unsent[0], e.Cmd.ProposedUnixMs) {
			l.Row.DeletionsAfter = p.Change // deletions that waited for this file now wait for its successors
		}
	} else if from != "" {
		// After several unsent moves, the other cluster still has the content at the first path.
		source := c.pendingAt(l, from)
		p.MovedFrom = cmp.Or(source.GetMovedFrom(), from)
		unsent = append(unsent, source)
	} else if link.KeepsQueue(unsent[0]) {
		// A large file that is overwritten again and again stays in its queue, or its sender would never get to it.
		p.Queue = unsent[0].Queue
	}
	c.enqueueAfter(l, old.Path, p, unsent)
}

// movedFrom returns the old path of the file that a command moves, given its old or its new path. It returns "" if the
// command is no move.
func movedFrom(cmd *messages.Command, path string) string {
	if move := cmd.GetMoveDirectory(); move != nil && strings.HasPrefix(path, move.To) {
		return move.From + path[len(move.To):]
	} else if move != nil {
		return path
	}
	return cmd.GetMoveFile().GetFrom()
}

// newPending returns the pending row of a change that is made now.
func (c *State) newPending(e core.Entry, l *End, bytes uint64) *messages.LinkPending {
	l.Row.Changes++
	// A time of 0 would mean that a walk has found the path.
	return &messages.LinkPending{
		SinceUnixMs: max(e.Cmd.ProposedUnixMs, 1), Bytes: bytes, Change: l.Row.Changes, FirstChange: l.Row.Changes,
	}
}

// enqueueAfter queues a change with the age of the oldest unsent one that it replaces. These may be nil.
func (c *State) enqueueAfter(l *End, path string, p *messages.LinkPending, unsent []*messages.LinkPending) {
	for _, earlier := range unsent { // or a file that changes all the time would hide its lag
		if earlier != nil {
			p.SinceUnixMs = min(p.SinceUnixMs, earlier.SinceUnixMs)
			p.FirstChange = min(p.FirstChange, earlier.FirstChange)
		}
	}
	c.enqueue(l, path, p)
}

// stampPath gives a new local stamp to the file of a path, or to its deletion if row is nil.
func (c *State) stampPath(e core.Entry, l *End, path string, row *messages.FileRow, stamp *messages.LinkStamp) {
	if row != nil {
		// Content names the bytes, so that the other cluster can tell that it has them. New bytes get a new name.
		stamp.Content = cmp.Or(row.LinkStamp.GetContent(),
			table.Scramble(stamp.Origin+e.Index)^xxhash.Sum64String(path))
		row.LinkStamp = stamp
		c.Amend(namespace.FileKey(l.Row.Scope.Tenant, path), row)
	}
	c.noteStamp(l, path, stamp, row == nil)
}

// noteStamp sets or removes the tombstone of a path that has a new stamp.
func (c *State) noteStamp(l *End, path string, stamp *messages.LinkStamp, deleted bool) {
	c.arrived(l, path, stamp)
	a := c.ActivationOver(l.Row.Scope.Tenant, path)
	if a.GetKind() == messages.ActivationRow_LINKED && !releases.Committed(a) { // its checks may have passed the path
		a.Replaced = link.Greatest(a.Replaced, stamp)
		c.StoreActivation(a)
	}
	if deleted {
		c.SetRow(l.tombstoneKey(path), &messages.FileRow{LinkStamp: stamp, AgesFromMs: c.Clock.RunningMs})
	} else {
		c.Remove(l.tombstoneKey(path))
	}
}

// linkEntry returns the state of a path, without its pending row.
func (c *State) linkEntry(l *End, path string) *messages.LinkEntry {
	state := &messages.LinkEntry{Path: path}
	if place, _ := release.Parse(path); place.Kind == release.KindName {
		row := c.RecordRow(l.Row.Scope.Tenant, path)
		state.Release = row.GetRelease()
		state.Stamp = row.GetLinkStamp()
	} else if row := c.FileAt(namespace.FileKey(l.Row.Scope.Tenant, path)); row != nil {
		state.Row = row
		state.Stamp = row.LinkStamp
		// The first test saves reading the file's extents while all volumes are intact.
		state.Lost = c.AnyVolumeFaulty() && c.Unreadable(row)
	}
	if !state.Present() {
		state = c.deletedEntry(l, path)
		// An activation deletes paths without leaving tombstones. Its floor stands for them, unless the path's is
		// newer.
		if floor, _ := c.floorOver(l, path); link.Compare(floor, state.Stamp) > 0 {
			return &messages.LinkEntry{Path: path, Stamp: floor}
		}
	} else if state.Stamp.GetLink() != l.Row.Scope.Id {
		// A stamp of an earlier link means nothing in this one.
		state.Stamp = nil
	}
	return state
}

// renamedPaths is pathsOf for the rename of a directory. Written paths come before deleted ones.
func (c *State) renamedPaths(move *messages.MoveDirectory) (paths []string) {
	if release.CheckMove(move) != nil {
		return nil
	}
	found, _ := c.AtomicContent(move.Tenant, move.From, model.MaxAtomicFiles)
	for _, dir := range []string{move.To, move.From} {
		for _, f := range slices.Concat(found.Files, found.Markers) {
			paths = append(paths, dir+f.Path)
		}
	}
	return paths
}
