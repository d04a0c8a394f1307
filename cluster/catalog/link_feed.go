package catalog

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/compaction"
	"tiercel/cluster/link"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// dispatchLinked is dispatch with what links add to it: a client's change of a linked path is refused in a target, and
// otherwise stamped and queued. The rules of files know nothing of links.
func (c *Catalog) dispatchLinked(e entry) *messages.CommandResult {
	file := cmp.Or(e.cmd.GetPutFile().GetFile(), e.cmd.GetCommitUpload().GetFile(), e.cmd.GetComposeFile().GetFile())
	if file.GetLinkStamp() != nil {
		return c.receiveFile(e, file)
	}
	if len(c.links) == 0 {
		return c.dispatch(e)
	}
	if c.orphanPart(file) {
		return refuse("link_upload_ended")
	}
	var before []*messages.LinkEntry
	tenant, paths := c.pathsOf(e.cmd, file)
	unit := c.beforeReleaseChange(e.cmd.GetChangeRelease())
	for _, path := range paths {
		switch l := c.linkOver(tenant, path); {
		case l == nil:
		case link.Writable(l.row) && unit.carries(path):
			unit.replaced = append(unit.replaced, c.linkEntry(l, path).Stamp)
		case link.Writable(l.row):
			before = append(before, c.linkEntry(l, path))
		case l.row.Terms.Role.Switching:
			return refuse("link_switching", "link", l.row.Scope.Name)
		default:
			return refuse("link_target", "link", l.row.Scope.Name)
		}
	}
	res := c.dispatch(e)
	if unit != nil && res.GetCode() == "" {
		c.noteReleaseChange(e, unit, res)
	}
	for _, old := range before {
		if row := c.fileAt(fileKey(tenant, old.Path)); row.GetVersion() != old.Row.GetVersion() ||
			!proto.Equal(row, old.Row) {
			c.noteChange(e, c.linkOver(tenant, old.Path), old, row, keepsContent(e.cmd, file, old.Row))
		}
	}
	return res
}

// pathsOf returns the paths whose current file a command may change. The target of a move comes first, so that it is
// sent while the other cluster still has the content at the source.
func (c *Catalog) pathsOf(cmd *messages.Command, file *messages.FileAttributes) (tenant string, paths []string) {
	switch k := cmd.Kind.(type) {
	case *messages.Command_DeleteFile:
		return k.DeleteFile.GetTenant(), []string{k.DeleteFile.GetPath()}
	case *messages.Command_MoveFile:
		return k.MoveFile.GetTenant(), []string{k.MoveFile.GetTo(), k.MoveFile.GetFrom()}
	case *messages.Command_ChangeRelease, *messages.Command_MoveDirectory:
		return c.releasePaths(cmd)
	case *messages.Command_ChangeVersion:
		tenant, path := k.ChangeVersion.GetTenant(), k.ChangeVersion.GetPath()
		if k.ChangeVersion.GetAction() == messages.ChangeVersion_ROLL_BACK {
			var deleted []string // come last, so that they wait for the restored files
			for _, step := range k.ChangeVersion.Steps {
				if step.GetVersionId() == 0 {
					deleted = append(deleted, step.GetPath())
				} else {
					paths = append(paths, step.GetPath())
				}
			}
			return tenant, append(paths, deleted...)
		}
		if l := c.linkOver(tenant, path); l != nil && !link.Writable(l.row) &&
			k.ChangeVersion.GetAction() == messages.ChangeVersion_SET_LOCK {
			return "", nil // a link releases no lock, so the target's clients must be able to
		}
		row := c.Version(tenant, path, k.ChangeVersion.GetVersionId())
		if k.ChangeVersion.GetAction() != messages.ChangeVersion_RESTORE &&
			row.VersionID() != c.Newest(tenant, path).VersionID() {
			return "", nil // each cluster keeps a separate history
		}
		return tenant, []string{path}
	}
	paths = []string{file.GetPath()}
	for _, part := range cmd.GetComposeFile().GetParts() {
		if path := cmd.GetComposeFile().Directory + "/" + part.GetName(); path != paths[0] {
			paths = append(paths, path)
		}
	}
	return file.GetTenant(), paths
}

// keepsContent reports whether a write gives a file only another tier or other attributes.
func keepsContent(cmd *messages.Command, file *messages.FileAttributes, old *messages.FileRow) bool {
	compose := cmd.GetComposeFile()
	return file != nil && sameContent(file, old) ||
		len(compose.GetParts()) == 1 && compose.Directory+"/"+compose.Parts[0].GetName() == file.GetPath()
}

// noteChange stamps and queues a local change of a path. row is its new file, or nil.
func (c *Catalog) noteChange(e entry, l *linkEnd, old *messages.LinkEntry, row *messages.FileRow, sameBytes bool) {
	if row != nil && sameBytes {
		row.LinkStamp = old.Row.GetLinkStamp()
	}
	stamp := link.Next(l.row, old.Stamp, c.linkOrigin(), e.cmd.ProposedUnixMs)
	if old.Stamp != nil && (e.byRule || link.SameVersion(old.Row, row.GetLinkStamp(), row.GetModifiedUnixMs())) {
		// another tier, other tags or an expiry must not undo a write
		stamp.Epoch, stamp.TimeUs = old.Stamp.Epoch, old.Stamp.TimeUs+1
	}
	c.stampPath(e, l, old.Path, row, stamp)
	p := c.newPending(e, l, row.GetSizeBytes())
	unsent := []*messages.LinkPending{c.dequeue(l, old.Path)}
	if from := movedFrom(e.cmd, old.Path); row == nil {
		p.Queue = messages.LinkQueue_LINK_DELETED
		if from == "" && link.Overtaken(unsent[0], e.cmd.ProposedUnixMs) {
			l.row.DeletionsAfter = p.Change // deletions that waited for this file now wait for its successors
		}
	} else if from != "" {
		source := c.pendingAt(l, from)
		p.MovedFrom, unsent = cmp.Or(source.GetMovedFrom(), from), append(unsent, source)
	} else if link.KeepsQueue(unsent[0]) {
		p.Queue = unsent[0].Queue
	}
	c.enqueueAfter(l, old.Path, p, unsent)
}

// movedFrom returns the path from which a command moves a file to or from a path, or "" if it is no move.
func movedFrom(cmd *messages.Command, path string) string {
	if move := cmd.GetMoveDirectory(); move != nil && strings.HasPrefix(path, move.To) {
		return move.From + path[len(move.To):]
	} else if move != nil {
		return path
	}
	return cmd.GetMoveFile().GetFrom()
}

// newPending returns the pending row of a change that is made now.
func (c *Catalog) newPending(e entry, l *linkEnd, bytes uint64) *messages.LinkPending {
	l.row.Changes++
	return &messages.LinkPending{
		SinceUnixMs: max(e.cmd.ProposedUnixMs, 1), Bytes: bytes, Change: l.row.Changes, FirstChange: l.row.Changes,
	}
}

// enqueueAfter queues a change with the age of the oldest unsent one that it replaces. These may be nil.
func (c *Catalog) enqueueAfter(l *linkEnd, path string, p *messages.LinkPending, unsent []*messages.LinkPending) {
	for _, earlier := range unsent { // or a file that changes all the time would hide its lag
		if earlier != nil {
			p.SinceUnixMs, p.FirstChange =
				min(p.SinceUnixMs, earlier.SinceUnixMs), min(p.FirstChange, earlier.FirstChange)
		}
	}
	c.enqueue(l, path, p)
}

// stampPath gives a new local stamp to the file of a path, or to its deletion if row is nil.
func (c *Catalog) stampPath(e entry, l *linkEnd, path string, row *messages.FileRow, stamp *messages.LinkStamp) {
	if row != nil {
		stamp.Content = cmp.Or(row.LinkStamp.GetContent(), scramble(stamp.Origin+e.index)^xxhash.Sum64String(path))
		if place, isRecord := release.Parse(path); isRecord {
			stamp.Content = c.releaseContent(l.row.Scope.Tenant, release.FromRecord(place.Directory, row))
		}
		row.LinkStamp = stamp
		c.setRow(fileKey(l.row.Scope.Tenant, path), row)
	}
	c.noteStamp(l, path, stamp, row == nil)
}

// noteStamp sets or removes the tombstone of a path that has a new stamp.
func (c *Catalog) noteStamp(l *linkEnd, path string, stamp *messages.LinkStamp, deleted bool) {
	c.arrived(l, path, stamp)
	if deleted {
		c.setRow(l.tombstoneKey(path), &messages.FileRow{LinkStamp: stamp, AgesFromMs: c.expiry.RunningMs})
	} else {
		c.remove(l.tombstoneKey(path))
	}
}

// linkEntry returns the state of a path, without its pending row.
func (c *Catalog) linkEntry(l *linkEnd, path string) *messages.LinkEntry {
	row := c.fileAt(fileKey(l.row.Scope.Tenant, path))
	if row == nil {
		stamp := c.fileAt(l.tombstoneKey(path)).GetLinkStamp()
		if floor, _ := c.floorOver(l, path); link.Compare(floor, stamp) > 0 {
			stamp = floor
		}
		return &messages.LinkEntry{Path: path, Stamp: stamp}
	}
	state := &messages.LinkEntry{Path: path, Row: row, Lost: c.unreadable(row)}
	if row.LinkStamp.GetLink() == l.row.Scope.Id {
		state.Stamp = row.LinkStamp
	}
	return state
}

// unreadable reports whether content of a file is lost, or in a volume all of whose copies are damaged.
func (c *Catalog) unreadable(row *messages.FileRow) bool {
	return slices.ContainsFunc(c.Extents(row), func(e *messages.Extent) bool {
		v := c.volumes[e.Volume]
		return v != nil && (ExtentState(v.row, e) == ExtentLost || compaction.Damaged(v.row))
	})
}
