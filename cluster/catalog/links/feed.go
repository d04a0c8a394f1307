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
	if file.GetPart() != nil {
		return c.ApplyLocal(e)
	}
	if file.GetLinkStamp() != nil {
		return c.receiveFile(e, file)
	}
	if len(c.Links) == 0 {
		return c.ApplyLocal(e)
	}
	if m := e.Cmd.GetChangeRelease(); m != nil {
		if e.Linked = c.overlapsLink(m.Tenant, m.Directory) || c.overlapsLink(m.Tenant, m.From); !e.Linked {
			return c.ApplyLocal(e)
		}
	}
	move := e.Cmd.GetMoveDirectory()
	if move != nil {
		e.Linked = c.overlapsLink(move.Tenant, move.From) || c.overlapsLink(move.Tenant, move.To)
		if !e.Linked {
			return c.ApplyLocal(e)
		}
	}
	var before []*messages.LinkEntry
	tenant, paths := c.pathsOf(e.Cmd, file)
	listing := c.Work() // a rename lists its directory again
	unit := c.beforeReleaseChange(e.Cmd.GetChangeRelease())
	for _, path := range paths {
		switch l := c.LinkOver(tenant, path); {
		case l == nil:
		case move != nil && !c.Affords(listing):
			return releases.TooLargeToRename(move)
		case link.Writable(l.Row) && unit.carries(path):
			unit.replaced = append(unit.replaced, c.linkEntry(l, path).Stamp)
		case link.Writable(l.Row):
			before = append(before, c.linkEntry(l, path))
		case l.Row.Terms.Role.Switching:
			return refusal.New("link_switching", "link", l.Row.Scope.Name)
		default:
			return refusal.New("link_target", "link", l.Row.Scope.Name)
		}
	}
	res := c.ApplyLocal(e)
	if move != nil && res.GetCode() != "" {
		return res
	}
	if unit != nil && res.GetCode() == "" {
		c.noteReleaseChange(e, unit, res)
	}
	for _, old := range before {
		if row := c.FileAt(namespace.FileKey(tenant, old.Path)); row.GetVersion() != old.Row.GetVersion() ||
			!proto.Equal(row, old.Row) {
			c.noteChange(e, c.LinkOver(tenant, old.Path), old, row, keepsContent(e.Cmd, file, old.Row))
		}
	}
	return res
}

// pathsOf returns the paths whose current file a command may change. The target of a move comes first, so that it is
// sent while the other cluster still has the content at the source.
func (c *State) pathsOf(cmd *messages.Command, file *messages.FileAttributes) (tenant string, paths []string) {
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
		if l := c.LinkOver(tenant, path); l != nil && !link.Writable(l.Row) &&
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
	return file.GetTenant(), []string{file.GetPath()}
}

// keepsContent reports whether a write gives a file only another tier or other attributes.
func keepsContent(cmd *messages.Command, file *messages.FileAttributes, old *messages.FileRow) bool {
	return file != nil && namespace.SameContent(file, old) || cmd.GetComposeFile().GetOwnVersion() != 0
}

// noteChange stamps and queues a local change of a path. row is its new file, or nil.
func (c *State) noteChange(e core.Entry, l *End, old *messages.LinkEntry, row *messages.FileRow, sameBytes bool) {
	if row != nil && sameBytes {
		row.LinkStamp = old.Row.GetLinkStamp()
	}
	stamp := link.Next(l.Row, old.Stamp, c.linkOrigin(), e.Cmd.ProposedUnixMs)
	if old.Stamp != nil && (e.ByRule || link.SameVersion(old.Row, row.GetLinkStamp(), row.GetModifiedUnixMs())) {
		// another tier, other tags or an expiry must not undo a write
		stamp.Epoch, stamp.TimeUs = old.Stamp.Epoch, old.Stamp.TimeUs+1
	}
	c.stampPath(e, l, old.Path, row, stamp)
	p := c.newPending(e, l, row.GetSizeBytes())
	unsent := []*messages.LinkPending{c.dequeue(l, old.Path)}
	if from := movedFrom(e.Cmd, old.Path); row == nil {
		p.Queue = messages.LinkQueue_LINK_DELETED
		if from == "" && link.Overtaken(unsent[0], e.Cmd.ProposedUnixMs) {
			l.Row.DeletionsAfter = p.Change // deletions that waited for this file now wait for its successors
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
func (c *State) newPending(e core.Entry, l *End, bytes uint64) *messages.LinkPending {
	l.Row.Changes++
	return &messages.LinkPending{
		SinceUnixMs: max(e.Cmd.ProposedUnixMs, 1), Bytes: bytes, Change: l.Row.Changes, FirstChange: l.Row.Changes,
	}
}

// enqueueAfter queues a change with the age of the oldest unsent one that it replaces. These may be nil.
func (c *State) enqueueAfter(l *End, path string, p *messages.LinkPending, unsent []*messages.LinkPending) {
	for _, earlier := range unsent { // or a file that changes all the time would hide its lag
		if earlier != nil {
			p.SinceUnixMs, p.FirstChange =
				min(p.SinceUnixMs, earlier.SinceUnixMs), min(p.FirstChange, earlier.FirstChange)
		}
	}
	c.enqueue(l, path, p)
}

// stampPath gives a new local stamp to the file of a path, or to its deletion if row is nil.
func (c *State) stampPath(e core.Entry, l *End, path string, row *messages.FileRow, stamp *messages.LinkStamp) {
	if row != nil {
		stamp.Content = cmp.Or(row.LinkStamp.GetContent(),
			table.Scramble(stamp.Origin+e.Index)^xxhash.Sum64String(path))
		row.LinkStamp = stamp
		c.SetRow(namespace.FileKey(l.Row.Scope.Tenant, path), row)
	}
	c.noteStamp(l, path, stamp, row == nil)
}

// noteStamp sets or removes the tombstone of a path that has a new stamp.
func (c *State) noteStamp(l *End, path string, stamp *messages.LinkStamp, deleted bool) {
	c.arrived(l, path, stamp)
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
		state.Release, state.Stamp = row.GetRelease(), row.GetLinkStamp()
	} else if row := c.FileAt(namespace.FileKey(l.Row.Scope.Tenant, path)); row != nil {
		state.Row, state.Stamp, state.Lost = row, row.LinkStamp, c.AnyVolumeFaulty() && c.Unreadable(row)
	}
	if !state.Present() {
		state = c.deletedEntry(l, path)
		if floor, _ := c.floorOver(l, path); link.Compare(floor, state.Stamp) > 0 {
			return &messages.LinkEntry{Path: path, Stamp: floor}
		}
	} else if state.Stamp.GetLink() != l.Row.Scope.Id {
		state.Stamp = nil
	}
	return state
}

// releasePaths is pathsOf for the commands of releases and for the rename of a directory. The first path is the
// directory itself, which has no row. Written paths come before deleted ones.
func (c *State) releasePaths(cmd *messages.Command) (tenant string, paths []string) {
	add := func(from string, most int, to ...string) {
		found, _ := c.AtomicContent(tenant, from, most)
		for _, dir := range to {
			for _, f := range slices.Concat(found.Files, found.Markers) {
				paths = append(paths, dir+f.Path)
			}
		}
	}
	if move := cmd.GetMoveDirectory(); move != nil {
		if tenant = move.Tenant; release.CheckMove(move) == nil {
			add(move.From, model.MaxAtomicFiles, move.To, move.From)
		}
		return tenant, paths
	}
	m := cmd.GetChangeRelease()
	if release.CheckChange(m) != nil {
		return "", nil
	}
	tenant, paths = m.Tenant, []string{m.Directory}
	switch m.Action {
	case messages.ChangeRelease_LEASE, messages.ChangeRelease_END_LEASE, messages.ChangeRelease_DISCARD:
		return "", nil // they belong to one cluster
	case messages.ChangeRelease_PUBLISH:
		if m.From != "" {
			add(m.From, model.MaxAtomicFiles, m.Directory, m.From)
			add(m.Directory, releases.MaxReplacedFiles, m.Directory)
		}
	case messages.ChangeRelease_ACTIVATE:
		if r := c.FindRelease(tenant, m.Directory, m.Name); r != nil {
			add(release.FilesDir(r.Directory, r.Id), model.MaxAtomicFiles, m.Directory)
			add(m.Directory, releases.MaxReplacedFiles, m.Directory)
		}
	}
	seen := make(map[string]bool, len(paths))
	return tenant, slices.DeleteFunc(paths, func(path string) (again bool) {
		again, seen[path] = seen[path], true
		return again
	})
}
