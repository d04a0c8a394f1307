package links

import (
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// This file adds stamps to the passes of an activation (decision 63). The stamp becomes the floor before the first path
// changes. Each path then gets the greater of its local state and that in the release, so the steps commute with all
// other changes of plain files. The link, and the records of the directory, cannot change between the steps.

type activation = messages.ActivationRow

func (c *State) linkOf(a *activation) *End { return c.LinkOver(a.Request.Tenant, a.Request.Directory) }

func recordOf(a *activation) string { return release.NamePath(a.Request.Directory, a.Release.Name) }

// newActivation returns an activation that no client has requested.
func newActivation(l *End, kind messages.ActivationRow_Kind, r *messages.Release) *activation {
	return &activation{
		Kind: kind, Release: r, Request: &messages.ChangeRelease{Tenant: l.Row.Scope.Tenant, Directory: r.Directory},
	}
}

// AdmitActivation implements releases.Linker. It marks an activation in a linked directory as LINKED. It rejects one
// whose directory or source overlaps a link that is read-only here.
func (c *State) AdmitActivation(a *activation) *messages.CommandResult {
	m := a.Request
	if c.linkOf(a) != nil {
		a.Kind = messages.ActivationRow_LINKED
	} else if m.Action == messages.ChangeRelease_PUBLISH && m.From == "" {
		// A publish without From takes the plain files as they are, and so changes no linked path.
		return nil
	}
	// Even a directory that is not linked may contain one that is. No link carries staging areas or excluded paths.
	for _, l := range c.Links {
		for _, dir := range []string{m.Directory, m.From} {
			if !link.Writable(l.Row) && dir != "" && model.StagingOf(dir) == "" && link.Excluded(dir) == "" &&
				link.Overlap(l.Row.Scope, &messages.LinkScope{Tenant: m.Tenant, Prefixes: []string{dir}}) {
				return l.readOnly()
			}
		}
	}
	return nil
}

// LinkPass implements releases.Linker. It returns the work that links add to the current pass, which may be none. The
// passes are described at messages.ActivationRow.
func (c *State) LinkPass(e core.Entry, a *activation) releases.Pass {
	l := c.linkOf(a)
	dir := a.Request.Directory
	over := func(dir, keys string, visit func(*messages.ListedFile)) releases.Pass {
		return releases.Pass{Dir: dir, Keys: keys, Visit: func(f *messages.ListedFile) *messages.CommandResult {
			visit(f)
			return nil
		}}
	}
	switch {
	// The new stamp must also exceed the floors of the directories below this one.
	case a.Pass == messages.ActivationRow_SURVEY && a.Kind == messages.ActivationRow_LINKED:
		return over(dir, l.floorKey(dir), func(f *messages.ListedFile) {
			a.Replaced = link.Greatest(a.Replaced, c.floorAt(l, dir+f.Path))
		})
	// Loser is the key of a local release that has lost a conflict. Reserve quota for the copies that RESCUE makes.
	case a.Pass == messages.ActivationRow_SURVEY && a.Loser != "":
		return over(release.FilesDir(dir, a.Loser), "", func(f *messages.ListedFile) {
			releases.AddNeeded(a, quota.Charged(f.Row))
		})
	// Only a linked publish in place leaves this pass to the link.
	case a.Pass == messages.ActivationRow_COUNT:
		return c.rejectEvicted(l, dir)
	case a.Pass == messages.ActivationRow_RESCUE && a.Loser != "":
		return over(release.FilesDir(dir, a.Loser), "", func(f *messages.ListedFile) {
			c.keepLoser(e, a, dir+"@"+a.Release.Name+"/"+f.Path, f.Row)
		})
	// Files that were offered with a lower stamp are superseded by the activation, and no longer count as missing.
	case a.Pass == messages.ActivationRow_FORGET && a.Stamp != nil:
		return over(dir, l.missingKey(dir), func(f *messages.ListedFile) { c.arrived(l, dir+f.Path, a.Stamp) })
	}
	return releases.Pass{}
}

// keepLoser keeps a file as a conflict. Its charge was reserved by the checks, and is now taken from that reservation.
func (c *State) keepLoser(e core.Entry, a *activation, path string, row *messages.FileRow) {
	releases.AddNeeded(a, quota.Usage{}.Minus(quota.Charged(row)))
	c.keepConflict(e, c.linkOf(a), path, row)
}

// PlanPath implements releases.Linker. It reports whether the activation applies to a path. A client's activation
// always does, and collects the stamps that its own must exceed. Others apply only where their stamp wins.
func (c *State) PlanPath(a *activation, f *releases.PlannedFile) bool {
	if a.Kind == messages.ActivationRow_UNLINKED {
		return true
	}
	l := c.linkOf(a)
	local := c.linkEntry(l, a.Request.Directory+f.Path)
	if a.Kind == messages.ActivationRow_LINKED {
		a.Replaced = link.Greatest(a.Replaced, local.Stamp)
		return true
	}
	if !replaces(a, local) {
		return false
	}
	if loses(l, a, *f, local) {
		releases.AddNeeded(a, quota.Charged(local.Row))
	}
	// A plain file that equals the release's, but whose content is lost, is written again. That repairs it.
	f.Unchanged = f.Unchanged && !local.Lost
	return true
}

// replaces reports whether an activation has yet to replace the state of a path, which may be its own floor.
func replaces(a *activation, local *messages.LinkEntry) bool {
	return a.Stamp != nil && link.Replaces(link.Plain(a.Stamp), local)
}

// loses reports whether a received activation must keep a plain file that it replaces. It must if the sender may not
// have known the file. A file with a published stamp came from a release, not from a client's write, and is not kept.
func loses(l *End, a *activation, f releases.PlannedFile, local *messages.LinkEntry) bool {
	return local.Row != nil && !f.Unchanged && !local.Stamp.GetPublished() &&
		link.MayHaveMissed(l.Row, a.Stamp, local.Stamp)
}

// CommitActivation implements releases.Linker. It queues a client's record before that can be sent, so the lag, a
// switch and later deletions wait for it.
func (c *State) CommitActivation(e core.Entry, a *activation) *messages.CommandResult {
	l := c.linkOf(a)
	dir := a.Request.Directory
	if a.Kind != messages.ActivationRow_RECEIVED {
		if refused := c.AdmitActivation(a); refused != nil { // the roles may have changed
			return refused
		}
	}
	if a.Kind == messages.ActivationRow_LINKED {
		path := recordOf(a)
		// An inactive release leaves the plain files and the floor as they are. Only its record gets a stamp.
		if a.Request.Inactive {
			c.noteDisplaced(e, l, a.Release)
			a.Offered = link.Next(l.Row, c.linkEntry(l, path).Stamp, c.linkOrigin(), e.Cmd.ProposedUnixMs)
		} else {
			floor, _ := c.floorOver(l, dir)
			// The stamp must exceed those of all paths, the floor, and the record of the same name.
			a.Replaced = append(a.Replaced, floor, c.linkEntry(l, path).Stamp)
			a.Stamp = link.Activation(l.Row, a.Replaced, c.linkOrigin(), e.Cmd.ProposedUnixMs)
			a.Replaced = nil
		}
		c.enqueueAfter(l, path, c.newPending(e, l, a.Release.SizeBytes), []*messages.LinkPending{c.dequeue(l, path)})
	}
	// This is the commit. From here on, every change in the directory is ordered against the activation.
	if a.Stamp != nil {
		c.SetRow(l.floorKey(dir), a.Stamp)
	}
	return nil
}

// CancelStaleActivations ends the activations that a recovered catalog would stamp with the present time. They would
// replace the newer releases and files that only the other cluster still has.
func (c *State) CancelStaleActivations() {
	c.CancelActivations(func(a *activation) bool {
		m := a.Request
		return a.Kind != messages.ActivationRow_RECEIVED &&
			(c.overlapsLink(m.Tenant, m.Directory) || c.overlapsLink(m.Tenant, m.From))
	})
}

// unfinishedRecord reports whether a path is a queued record that must not be sent yet.
func (c *State) unfinishedRecord(l *End, path string) bool {
	place, isRecord := release.Parse(path)
	if !isRecord {
		return false
	}
	a := c.Activation(l.Row.Scope.Tenant, place.Directory)
	// CommitActivation sets one of the two stamps when it queues the record, but only the last step stores the record.
	return a.GetKind() == messages.ActivationRow_LINKED && (a.Stamp != nil || a.Offered != nil) && recordOf(a) == path
}

// comingStamp returns the stamp of a committed activation that has not reached a path yet, or nil.
func (c *State) comingStamp(l *End, state *messages.LinkEntry) *messages.LinkStamp {
	a := c.ActivationOver(l.Row.Scope.Tenant, state.Path)
	if !releases.Committed(a) || release.IsMarker(state.Path) || link.Compare(a.Stamp, state.Stamp) <= 0 {
		return nil
	}
	return a.Stamp
}

// ReplacePath implements releases.Linker. It gives a path the activation's stamp and the release's file, or deletes it
// if f.Row is nil. A path with a greater stamp stays as it is.
func (c *State) ReplacePath(e core.Entry, a *activation, f releases.PlannedFile) {
	l := c.linkOf(a)
	tenant := a.Request.Tenant
	dir := a.Request.Directory
	received := a.Kind == messages.ActivationRow_RECEIVED
	local := c.linkEntry(l, dir+f.Path)
	// The files of a received release have their content names from the sender.
	if f.Row != nil && !received {
		c.nameContent(l, release.FilesDir(dir, a.Release.Key)+f.Path, f.Row)
	}
	switch {
	case !replaces(a, local):
		return
	case received:
		if loses(l, a, f, local) {
			c.keepLoser(e, a, local.Path, local.Row)
		}
		f.Unchanged = f.Unchanged && !local.Lost
		c.WritePlain(e, tenant, a.Release, f)
	// A client's activation replaces only files from before it began. A later write stays, and is sent on its own.
	case !releases.InPlace(a) && f.Plain.VersionID() <= a.Began && !f.Stays:
		c.WritePlain(e, tenant, a.Release, f)
		if f.KeepsTags { // it still differs from the release
			c.keepLaterChange(e, l, a, c.linkEntry(l, local.Path))
			return
		}
	// The plain file is not rewritten: it is newer than the activation, or the release was made of the files in place.
	// If it differs from the release, a client has changed it since. Otherwise it only needs the stamp.
	case !f.Unchanged:
		c.keepLaterChange(e, l, a, local)
		return
	}
	if key := namespace.FileKey(tenant, local.Path); f.Row != nil {
		row := c.FileAt(key)
		row.LinkStamp = proto.CloneOf(a.Stamp)
		row.LinkStamp.Content = f.Row.LinkStamp.GetContent()
		c.Amend(key, row)
		c.Remove(l.tombstoneKey(local.Path))
	}
	// The path now travels with the release, so it leaves its queue.
	if unsent := c.dequeue(l, local.Path); unsent != nil && a.Kind == messages.ActivationRow_LINKED {
		c.inheritAge(l, recordOf(a), unsent)
	}
}

// inheritAge gives a queued record the age of an unsent change that it replaces, if that is older.
func (c *State) inheritAge(l *End, path string, unsent *messages.LinkPending) {
	p := c.pendingAt(l, path)
	if p != nil && (unsent.SinceUnixMs < p.SinceUnixMs || unsent.FirstChange < p.FirstChange) {
		c.enqueueAfter(l, path, c.dequeue(l, path), []*messages.LinkPending{unsent})
	}
}

// keepLaterChange queues a path that has changed after the release was made, but before the activation had its stamp.
// The path gets the next stamp after that one.
func (c *State) keepLaterChange(e core.Entry, l *End, a *activation, local *messages.LinkEntry) {
	if local.Row == nil {
		// An eviction is local. It must not be sent as a deletion, or the other cluster would lose the file, too.
		if local = c.deletedEntry(l, local.Path); local.Evicted || local.Lost {
			c.noteEvicted(e, l, local.Path, a.Stamp)
			return
		}
	}
	later := link.Next(l.Row, local.Stamp, a.Stamp.Origin, 0)
	later.Epoch = a.Stamp.Epoch
	later.TimeUs = a.Stamp.TimeUs + 1
	c.stampPath(e, l, local.Path, local.Row, later)
	c.enqueueCopy(l, local.Path, local.Row.GetSizeBytes(), c.pendingAt(l, recordOf(a)).GetSinceUnixMs())
}

// ChangePath implements releases.Linker. It leaves a path as it is if this cluster has become the target of its link.
func (c *State) ChangePath(e core.Entry, tenant, path string, change func()) {
	if l := c.LinkOver(tenant, path); l == nil {
		change()
	} else if link.Writable(l.Row) {
		old := c.linkEntry(l, path)
		change()
		c.noteIfChanged(e, l, old, false)
	}
}

// FinishActivation implements releases.Linker. After the last pass, it applies a received record or deletion, or stamps
// the record of a local release.
func (c *State) FinishActivation(e core.Entry, a *activation) {
	switch l, path := c.linkOf(a), recordOf(a); {
	// A received deletion is an activation only if it had to keep the release's files as conflicts first.
	case a.Request.Action == messages.ChangeRelease_DELETE:
		c.applyDeletedRelease(e, l, &messages.LinkEntry{Path: path, Stamp: a.Offered})
	case a.Kind == messages.ActivationRow_RECEIVED:
		c.applyRecord(e, l, a)
	case a.Request.Inactive:
		c.stampRecord(l, path, a.Offered)
	// A walk's activation has no stamp if it only names the content of a release's files. Then nothing is left to do.
	case a.Stamp != nil:
		stamp := link.Plain(a.Stamp)
		found := a.Kind == messages.ActivationRow_FOUND
		if old := c.linkEntry(l, path).Stamp; found && old != nil {
			stamp = link.Next(l.Row, old, c.linkOrigin(), e.Cmd.ProposedUnixMs)
		} else { // the activation has seen changes of other paths, which say nothing about releases of this name
			if old == nil && !found { // the new record already hides the tombstone of its name
				old = c.deletedEntry(l, path).Stamp
			}
			stamp.Seen = link.Next(l.Row, old, stamp.Origin, 0).Seen
		}
		stamp.Activation = a.Stamp
		c.stampRecord(l, path, stamp)
		if found {
			c.enqueueCopy(l, path, a.Release.SizeBytes, 0)
		}
	}
}
