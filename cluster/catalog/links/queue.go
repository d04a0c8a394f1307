package links

import (
	"strconv"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/link"
	"tiercel/cluster/release"
	"tiercel/messages"
)

func (c *State) pendingAt(l *End, path string) *messages.LinkPending {
	key := l.PendingKey(path)
	value, ok := c.Value(key)
	if !ok {
		return nil
	}
	p := &messages.LinkPending{}
	c.Decode(key, value, p)
	return p
}

func (c *State) enqueue(l *End, path string, p *messages.LinkPending) {
	c.SetRow(l.PendingKey(path), p)
	c.scheduleRetention(l, path)
	c.Set(l.queueKey(p), path)
	l.Row.Queues[p.Queue].Files++
	l.Row.Queues[p.Queue].Bytes += p.Bytes
	if l.misdated(p) {
		l.Row.MisdatedFiles++
	} else {
		l.Row.LatestUnixMs = max(l.Row.LatestUnixMs, p.SinceUnixMs)
	}
	c.Touch(l)
}

// dequeue removes and returns the pending row of a path, or nil.
func (c *State) dequeue(l *End, path string) *messages.LinkPending {
	p := c.pendingAt(l, path)
	if p != nil {
		c.Remove(l.PendingKey(path))
		c.Remove(l.queueKey(p))
		// Expiry and eviction wait while a file is unsent, so its deadlines may begin now.
		c.Planner.Schedule(namespace.FileKey(l.Row.Scope.Tenant, path))
		c.scheduleRetention(l, path)
		l.Row.Queues[p.Queue].Files--
		l.Row.Queues[p.Queue].Bytes -= p.Bytes
		if l.misdated(p) {
			l.Row.MisdatedFiles--
		}
		c.Touch(l)
	}
	return p
}

// enqueueFound queues paths on which a walk found a difference. A file from before the link is stamped with the time at
// which it was modified, in an epoch before the first, so every change since then wins against it.
// The result's id is the number of entries at the end that the budget did not cover.
//
// A path counts as unsent since the time in its entry's Pending, or else since ever. If it is pending already, it gets
// a new change number, because an in-flight ack may refer to a change that the other cluster has lost.
//
// A single withheld entry is a directory that the walk had to skip. See resumeSkipped.
func (c *State) enqueueFound(e core.Entry, l *End, found []*messages.LinkEntry) *messages.CommandResult {
	if len(found) == 1 && found[0].GetWithheld() && link.IsSkipped(found[0].Path) {
		c.enqueueCopy(l, found[0].Path, 0, 0)
		return &messages.CommandResult{Version: e.Index}
	}
	if refused := c.checkEntries(l, found); refused != nil {
		return refused
	}
	records := 0
	for _, f := range found {
		if place, _ := release.Parse(f.Path); place.Kind == release.KindName {
			records++
		}
	}
	if records > 1 { // each reads all files of its release
		return refusal.BadField("entries")
	}
	// All files of a release lead to its record. Rewriting one row for each of them would slow down the index.
	queuedSince := map[string]int64{}
	for i, f := range found {
		if i > 0 && c.Exhausted() {
			return &messages.CommandResult{Version: e.Index, Id: uint64(len(found) - i)}
		}
		if place, _ := release.Parse(f.Path); place.Kind == release.KindFile {
			continue // it travels with its record
		}
		// A release above the path is stamped first, because the path may then travel with it. That can take several
		// entries.
		if res := c.stampReleasesOver(e, l, f.Path); res != nil {
			return stillBusy(e, res.Unfinished, len(found)-i)
		}
		state := c.foundState(e, l, f.Path)
		// The other cluster still has the file. Renew the tombstone that keeps walks from fetching it.
		if state.Evicted {
			c.noteEvicted(e, l, state.Path, state.Stamp)
		}
		// Only a real deletion is sent. Mere absence, or an eviction, must not delete the other cluster's file.
		if !state.Present() && (state.Stamp == nil || state.Evicted || state.Lost) {
			continue
		}
		// The file or release is older than the link. The epoch of its stamp stays 0.
		if state.Stamp == nil {
			stamp := &messages.LinkStamp{Link: l.Row.Scope.Id, Origin: c.linkOrigin()}
			if state.Release != nil {
				stamp.TimeUs = link.Micros(state.Release.CreatedUnixMs)
				c.stampRecord(l, state.Path, stamp)
			} else {
				stamp.TimeUs = link.Micros(state.Row.ModifiedUnixMs)
				c.stampPath(e, l, state.Path, state.Row, stamp)
			}
		}
		since := max(f.Pending.GetSinceUnixMs(), 0)
		if earlier, queued := queuedSince[state.Path]; !queued || since < earlier {
			queuedSince[state.Path] = since
			c.enqueueCopy(l, state.Path, state.ContentBytes(), since)
		}
	}
	return &messages.CommandResult{Version: e.Index}
}

// stillBusy is the result of a command whose last entries must be sent again. unfinished is empty if they wait for the
// activation of another command.
func stillBusy(e core.Entry, unfinished string, entries int) *messages.CommandResult {
	res := &messages.CommandResult{Version: e.Index, Verdicts: []byte{byte(messages.LinkVerdict_LINK_BUSY)}}
	if unfinished != "" {
		res.Unfinished = unfinished
		res.Id = uint64(entries)
	}
	return res
}

// enqueueCopy queues a stamped path for a walk. bytes is the size of its content.
func (c *State) enqueueCopy(l *End, path string, bytes uint64, since int64) {
	p := c.dequeue(l, path)
	if p == nil {
		p = &messages.LinkPending{Queue: messages.LinkQueue_LINK_COPY, SinceUnixMs: since, Bytes: bytes}
	}
	l.Row.Changes++
	p.SinceUnixMs = min(p.SinceUnixMs, since)
	p.Change = l.Row.Changes
	// The path is sent again, so an unfinished ack of its earlier state must start over.
	p.Cursor = ""
	c.enqueue(l, path, p)
}

// applyAcks removes the paths that were sent from their queues, unless they have changed since they were read. It moves
// the others to the queue that their ack names.
func (c *State) applyAcks(e core.Entry, l *End, acks *messages.LinkAcks) *messages.CommandResult {
	for i, ack := range acks.GetAcks() {
		// The queue's number is used as an index, so an unknown one must not be stored.
		if i >= link.MaxEntries || messages.LinkQueue_name[int32(ack.GetQueue())] == "" ||
			!core.ValidText(ack.GetReason(), link.MaxReasonBytes) {
			return refusal.BadField("acks")
		}
	}
	for i, ack := range acks.GetAcks() {
		p := c.dequeue(l, ack.GetPath())
		switch {
		case p == nil:
			continue
		case ack.Sent && p.Change == ack.Change:
			if link.IsSkipped(ack.Path) {
				c.resumeSkipped(l, ack.Path, p)
			} else if id := c.queueAfterRelease(e, l, ack.Path, p); id != "" {
				// A sent release has follow-up work that needs more log entries. Its record stays queued with its
				// cursor, and the driver repeats this ack and those after it.
				c.enqueue(l, ack.Path, p)
				return stillBusy(e, id, len(acks.Acks)-i)
			}
			continue
		// The path has changed again while it was sent, and stays queued. What is unsent now is no older than the read.
		case ack.Sent:
			// A misdated path has a time from before the clock stepped back, so only the time of the read counts.
			if p.SinceUnixMs = max(p.SinceUnixMs, acks.ReadUnixMs); l.misdated(p) {
				p.SinceUnixMs = max(acks.ReadUnixMs, 0)
			}
			if link.ForLargeFiles(p.Queue) { // its new version may be small
				p.Queue = messages.LinkQueue_LINK_FRESH
			}
			p.FirstChange = max(p.FirstChange, min(ack.Change+1, p.Change))
		// The ack asks for another queue. If the path has changed since, it is not held for the fault of an earlier
		// version, and it moves only if it still has content.
		case p.Change == ack.Change || (ack.Queue != messages.LinkQueue_LINK_HELD && p.Bytes > 0):
			p.Queue = ack.Queue
			p.Reason = ack.Reason
		}
		c.enqueue(l, ack.Path, p)
	}
	return &messages.CommandResult{Version: e.Index}
}

// resumeSkipped applies the ack of a skipped directory that the link may list again. The first ack requests a walk, and
// stores its number in p.Cursor. The directory stays held until that walk has ended and earlier writes have arrived, so
// the link does not count as complete without its files.
func (c *State) resumeSkipped(l *End, dir string, p *messages.LinkPending) {
	walk := l.Row.Report.GetWalk()
	// The cursor is empty at the first ack. The caller has dequeued the directory, so returning early releases it.
	if awaited, err := strconv.ParseUint(p.Cursor, 10, 64); err != nil {
		c.requestWalk(l)
		l.Row.Changes++
		p.Change = l.Row.Changes
		p.Cursor = strconv.FormatUint(l.Row.Terms.Settings.Compares, 10)
	} else if walk.GetEndedUnixMs() != 0 && walk.Compares >= awaited && c.oldestWrite(l) > p.Change {
		return
	}
	p.Queue = messages.LinkQueue_LINK_HELD
	p.Reason = "the directory can be listed again, and is being compared"
	c.enqueue(l, dir, p)
}
