package links

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// carrierOf returns the record of the current release if a path's state travels with it, or "".
func (c *State) carrierOf(l *End, state *messages.LinkEntry) string {
	if !state.Stamp.GetPublished() {
		return ""
	}
	floor, dir := c.floorOver(l, state.Path)
	name := c.CurrentName(l.Row.Scope.Tenant, dir)
	// A committed activation is the floor already, although its release becomes current only at the last step.
	if a := c.Activation(l.Row.Scope.Tenant, dir); releases.Committed(a) && a.Stamp != nil {
		name = a.Release.Name
	}
	// The stamp is that of an earlier activation, or the release has been deleted. No record carries the path then.
	if link.Compare(floor, state.Stamp) != 0 || name == "" {
		return ""
	}
	return release.NamePath(dir, name)
}

// queueAfterRelease queues what must follow a current release that has been sent: its locked plain files, because a
// release carries no locks, and the deletions of its plain files, because a restored receiver has created them again.
// It does nothing for other paths. If it pauses, it sets p.Cursor and returns the key of the release.
func (c *State) queueAfterRelease(e core.Entry, l *End, path string, p *messages.LinkPending) (unfinished string) {
	place, isRecord := release.Parse(path)
	tenant := l.Row.Scope.Tenant
	dir := place.Directory
	// Locks need versioning. Without it, and without a tombstone in the directory, the pass would find nothing.
	if !isRecord || c.CurrentName(tenant, dir) != place.Key ||
		(len(c.Versioning[tenant]) == 0 && !c.Has(l.tombstoneKey(dir))) {
		return ""
	}
	key := c.NamedRelease(tenant, dir, place.Key).Key
	for more := true; more; more = p.Cursor != "" {
		files, next := c.Page(tenant, release.FilesDir(dir, key), p.Cursor)
		for _, f := range files {
			switch state := c.linkEntry(l, dir+f.Path); {
			case state.Row.GetLock() != nil && c.carrierOf(l, state) == path:
				// A new stamp makes the file travel by itself, with its lock. true says that its bytes are the same.
				c.noteChange(e, l, state, state.Row, true)
			// Only a path with its own tombstone reaches the next case.
			case state.Row != nil || state.Stamp == nil || state.Stamp.Published || state.Evicted || state.Lost:
			case c.pendingAt(l, state.Path) == nil:
				c.enqueueCopy(l, state.Path, 0, p.SinceUnixMs)
			}
			if c.StepDone() {
				p.Cursor = f.Path + "\x00"
				return key
			}
		}
		p.Cursor = next
	}
	return ""
}

// inCurrentRelease reports whether sending a current release again would create a path.
func (c *State) inCurrentRelease(l *End, path string) bool {
	floor, dir := c.floorOver(l, path)
	if floor == nil {
		return false
	}
	r := c.FindRelease(l.Row.Scope.Tenant, dir, model.LatestRelease)
	return r != nil && c.Exists(namespace.FileKey(l.Row.Scope.Tenant, release.FilePath(r, path)))
}

// foundState returns the state to queue for a path on which a walk found a difference: that of the path itself, or of
// the release that carries it.
func (c *State) foundState(e core.Entry, l *End, path string) *messages.LinkEntry {
	state := c.linkEntry(l, path)
	switch carrier := c.carrierOf(l, state); {
	case carrier != "":
		return c.linkEntry(l, carrier)
	// Without the mark, the same stamp lets the path be sent by itself.
	case state.Stamp.GetPublished(): // its release is gone
		state.Stamp = link.Plain(state.Stamp)
		c.stampPath(e, l, path, state.Row, state.Stamp)
	}
	return state
}

// stampReleasesOver stamps the release whose record a walk has found, or the current releases above a plain file that
// are older than the link. It returns nil once that is done, and no activation is changing the path.
func (c *State) stampReleasesOver(e core.Entry, l *End, path string) *messages.CommandResult {
	tenant := l.Row.Scope.Tenant
	dirs := parentsOf(path)
	ref := ""
	if place, isRecord := release.Parse(path); isRecord {
		path = place.Directory
		dirs = []string{place.Directory}
		ref = place.Key
	}
	// waits reports whether an activation was refused or needs more entries. It also clears ref if the activation is of
	// that release, which then needs no second one at the end.
	waits := func(a *activation, res *messages.CommandResult) bool {
		if a.Release.Directory == path && a.Release.Name == ref {
			ref = "" // this activation stamps its files
		}
		return res.Code != "" || res.Unfinished != ""
	}
	// An activation that a walk has begun is continued. For any other, CheckIdle returns the refusal that it is busy.
	if a := c.ActivationOver(tenant, path); a.GetKind() == messages.ActivationRow_FOUND {
		if res := c.ContinueActivation(e, a); waits(a, res) {
			return res
		}
	} else if a != nil {
		return c.CheckIdle(tenant, a.Request.Directory)
	}
	for _, dir := range dirs {
		// A current release without a floor was activated before the link existed. Its stamp has the epoch 0, so every
		// change since then wins against it.
		if c.CurrentName(tenant, dir) == "" || c.LinkOver(tenant, dir) != l || c.Exists(l.floorKey(dir)) {
			continue
		}
		a := foundRelease(l, c.FindRelease(tenant, dir, model.LatestRelease))
		a.Stamp = &messages.LinkStamp{
			Link: l.Row.Scope.Id, Origin: c.linkOrigin(), Published: true,
			TimeUs: link.Micros(c.DirRow(tenant, dir).SinceUnixMs),
		}
		res := c.StartActivation(e, a)
		if res.Code == "" {
			c.SetRow(l.floorKey(dir), a.Stamp)
		}
		if waits(a, res) {
			return res
		}
	}
	// This activation has no stamp, so it leaves the plain files alone. It only names the content of the release's
	// files.
	if ref != "" && c.NamedRelease(tenant, path, ref) != nil {
		a := foundRelease(l, c.NamedRelease(tenant, path, ref))
		if res := c.StartActivation(e, a); waits(a, res) {
			return res
		}
	}
	return nil
}

// foundRelease returns the activation that stamps a release. It needs no checks, because it adds no file.
func foundRelease(l *End, r *messages.Release) *activation {
	a := newActivation(l, messages.ActivationRow_FOUND, r)
	a.Pass = messages.ActivationRow_WRITE
	return a
}

// nextLinkedRecord returns the first path of a release's record in a scope that is at least from, or "".
func (c *State) nextLinkedRecord(scope *messages.LinkScope, from string) string {
	for _, dir := range scope.Prefixes {
		for prefix := release.Below(dir); from < pastDirectory(prefix); {
			key, _ := c.Seek(releases.RecordKey(scope.Tenant, max(from, prefix)))
			if !strings.HasPrefix(key, releases.RecordKey(scope.Tenant, prefix)) {
				break
			}
			path := key[len(releases.RecordKey(scope.Tenant, "")):]
			if link.Covers(scope, scope.Tenant, path) {
				return path
			}
			from = path + "\x00"
		}
	}
	return ""
}

// readReleaseFiles fills a page with the files of the release whose record a query names. It has none if that is gone.
func (c *State) readReleaseFiles(l *End, q *messages.LinkQuery, page *messages.LinkPage) error {
	scope := l.Row.Scope
	place, _ := release.Parse(strings.Join(q.Paths, ""))
	if len(q.Paths) != 1 || place.Kind != release.KindName || !link.Covers(scope, scope.Tenant, q.Paths[0]) {
		return refusal.BadField("paths").Err("link")
	}
	r := c.RecordRow(scope.Tenant, q.Paths[0]).GetRelease()
	if r == nil {
		return nil
	}
	files, _, next := c.List(scope.Tenant, release.FilesDir(place.Directory, r.Key), "", q.After, model.MaxListLimit)
	size := 0
	for i, f := range files {
		if size >= link.MaxPageBytes {
			next = files[i-1].Path
			break
		}
		if state := link.Portable(c.linkEntry(l, f.Path)); state.Stamp != nil { // or the next walk stamps it
			page.Entries = append(page.Entries, state)
			size += proto.Size(state)
		}
	}
	page.Next = next
	return nil
}
