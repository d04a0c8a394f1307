package catalog

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/compaction"
	"tiercel/cluster/link"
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
	if c.since(6) && c.orphanPart(file) {
		return refuse("link_upload_ended")
	}
	var before []*messages.LinkEntry
	tenant, paths := c.pathsOf(e.cmd, file)
	for _, path := range paths {
		switch l := c.linkOver(tenant, path); {
		case l == nil:
		case link.Writable(l.row):
			before = append(before, c.linkEntry(l, path))
		case l.row.Terms.Role.Switching:
			return refuse("link_switching", "link", l.row.Scope.Name)
		default:
			return refuse("link_target", "link", l.row.Scope.Name)
		}
	}
	res := c.dispatch(e)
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
	if !c.since(5) { // all paths share one clock
		stamp.TimeUs = max(link.Micros(e.cmd.ProposedUnixMs), l.row.ClockUs+1)
	}
	if old.Stamp != nil && (e.byRule || link.SameVersion(old.Row, row.GetLinkStamp(), row.GetModifiedUnixMs())) {
		// another tier, other tags or an expiry must not undo a write
		stamp.Epoch, stamp.TimeUs = old.Stamp.Epoch, old.Stamp.TimeUs+1
	}
	c.stampPath(e, l, old.Path, row, stamp)
	l.row.Changes++
	p := &messages.LinkPending{
		SinceUnixMs: max(e.cmd.ProposedUnixMs, 1), Bytes: row.GetSizeBytes(), Change: l.row.Changes,
		FirstChange: l.row.Changes,
	}
	unsent := []*messages.LinkPending{c.dequeue(l, old.Path)}
	if move := e.cmd.GetMoveFile(); row == nil {
		p.Queue = messages.LinkQueue_LINK_DELETED
		if move == nil && link.Overtaken(unsent[0], e.cmd.ProposedUnixMs) {
			l.row.DeletionsAfter = p.Change // deletions that waited for this file now wait for its successors
		}
	} else if move != nil {
		source := c.pendingAt(l, move.From)
		p.MovedFrom, unsent = cmp.Or(source.GetMovedFrom(), move.From), append(unsent, source)
	} else if c.since(6) && link.KeepsQueue(unsent[0]) {
		p.Queue = unsent[0].Queue
	}
	for _, earlier := range unsent { // or a file that changes all the time would hide its lag
		if earlier != nil {
			p.SinceUnixMs, p.FirstChange =
				min(p.SinceUnixMs, earlier.SinceUnixMs), min(p.FirstChange, earlier.FirstChange)
		}
	}
	c.enqueue(l, old.Path, p)
}

// stampPath gives a new local stamp to the file of a path, or to its deletion if row is nil.
func (c *Catalog) stampPath(e entry, l *linkEnd, path string, row *messages.FileRow, stamp *messages.LinkStamp) {
	if row != nil {
		stamp.Content = cmp.Or(row.LinkStamp.GetContent(), scramble(stamp.Origin+e.index)^xxhash.Sum64String(path))
		row.LinkStamp = stamp
		c.setRow(fileKey(l.row.Scope.Tenant, path), row)
	}
	c.noteStamp(l, path, stamp, row == nil)
}

// noteStamp sets or removes the tombstone of a path that has a new stamp.
func (c *Catalog) noteStamp(l *linkEnd, path string, stamp *messages.LinkStamp, deleted bool) {
	if !c.since(5) {
		l.row.ClockUs = max(l.row.ClockUs, stamp.TimeUs)
		c.touch(l)
	}
	if deleted {
		c.setRow(l.tombstoneKey(path), &messages.FileRow{LinkStamp: stamp, AgesFromMs: c.agesFrom()})
	} else {
		c.remove(l.tombstoneKey(path))
	}
}

// linkEntry returns the state of a path, without its pending row.
func (c *Catalog) linkEntry(l *linkEnd, path string) *messages.LinkEntry {
	row := c.fileAt(fileKey(l.row.Scope.Tenant, path))
	if row == nil {
		return &messages.LinkEntry{Path: path, Stamp: c.fileAt(l.tombstoneKey(path)).GetLinkStamp()}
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

func (c *Catalog) pendingAt(l *linkEnd, path string) *messages.LinkPending {
	key := l.pendingKey(path)
	value, ok := c.ix.Get(key)
	if !ok {
		return nil
	}
	p := &messages.LinkPending{}
	c.decode(key, value, p)
	return p
}

func (c *Catalog) enqueue(l *linkEnd, path string, p *messages.LinkPending) {
	c.setRow(l.pendingKey(path), p)
	c.set(l.queueKey(p), path)
	l.row.Queues[p.Queue].Files++
	l.row.Queues[p.Queue].Bytes += p.Bytes
	if l.misdated(p) {
		l.row.MisdatedFiles++
	} else if c.since(6) {
		l.row.LatestUnixMs = max(l.row.LatestUnixMs, p.SinceUnixMs)
	}
	c.touch(l)
}

// dequeue removes and returns the pending row of a path, or nil.
func (c *Catalog) dequeue(l *linkEnd, path string) *messages.LinkPending {
	p := c.pendingAt(l, path)
	if p != nil {
		c.remove(l.pendingKey(path))
		c.remove(l.queueKey(p))
		c.schedule(fileKey(l.row.Scope.Tenant, path))
		l.row.Queues[p.Queue].Files--
		l.row.Queues[p.Queue].Bytes -= p.Bytes
		if l.misdated(p) {
			l.row.MisdatedFiles--
		}
		c.touch(l)
	}
	return p
}

// enqueueFound queues paths on which a walk found a difference. A file from before the link is stamped with the time at
// which it was modified, in an epoch before the first, so every change since then wins against it.
//
// A path counts as unsent since the time in its entry's Pending, or else since ever. If it is pending already, it gets
// a new change number, because an in-flight ack may refer to a change that the other cluster has lost.
func (c *Catalog) enqueueFound(e entry, l *linkEnd, found []*messages.LinkEntry) *messages.CommandResult {
	if refused := c.checkEntries(l, found); refused != nil {
		return refused
	}
	for _, f := range found {
		state := c.linkEntry(l, f.Path)
		if state.Row == nil && state.Stamp == nil {
			continue
		}
		if state.Stamp == nil {
			stamp := &messages.LinkStamp{
				Link: l.row.Scope.Id, TimeUs: link.Micros(state.Row.ModifiedUnixMs), Origin: c.linkOrigin(),
			}
			c.stampPath(e, l, f.Path, state.Row, stamp)
		}
		since := max(f.Pending.GetSinceUnixMs(), 0)
		p := c.dequeue(l, f.Path)
		if p == nil {
			p = &messages.LinkPending{
				Queue: messages.LinkQueue_LINK_COPY, SinceUnixMs: since, Bytes: state.Row.GetSizeBytes(),
			}
		}
		l.row.Changes++
		p.SinceUnixMs, p.Change = min(p.SinceUnixMs, since), l.row.Changes
		c.enqueue(l, f.Path, p)
	}
	return &messages.CommandResult{Version: e.index}
}

// applyAcks removes the paths that were sent from their queues, unless they have changed since they were read. It moves
// the others to the queue that their ack names.
func (c *Catalog) applyAcks(e entry, l *linkEnd, acks *messages.LinkAcks) *messages.CommandResult {
	for i, ack := range acks.GetAcks() {
		if i >= link.MaxEntries || messages.LinkQueue_name[int32(ack.GetQueue())] == "" ||
			!validText(ack.GetReason(), link.MaxReasonBytes) {
			return badField("acks")
		}
	}
	for _, ack := range acks.GetAcks() {
		p := c.dequeue(l, ack.GetPath())
		switch {
		case p == nil, ack.Sent && p.Change == ack.Change:
			continue
		case ack.Sent:
			if p.SinceUnixMs = max(p.SinceUnixMs, acks.ReadUnixMs); l.misdated(p) {
				p.SinceUnixMs = max(acks.ReadUnixMs, 0)
			}
			if c.since(6) && link.ForLargeFiles(p.Queue) { // its new version may be small
				p.Queue = messages.LinkQueue_LINK_FRESH
			}
			p.FirstChange = max(p.FirstChange, min(ack.Change+1, p.Change))
		case p.Change == ack.Change || ack.Queue != messages.LinkQueue_LINK_HELD && p.Bytes > 0:
			p.Queue, p.Reason = ack.Queue, ack.Reason
		}
		c.enqueue(l, ack.Path, p)
	}
	return &messages.CommandResult{Version: e.index}
}
