package links

import (
	"math"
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
	if link.Compare(floor, state.Stamp) != 0 || name == "" {
		return ""
	}
	return release.NamePath(dir, name)
}

// queueLocks queues the locked plain files of a release that has been sent, because a release carries no locks. It does
// nothing for other paths.
func (c *State) queueLocks(e core.Entry, l *End, path string) {
	place, isRecord := release.Parse(path)
	tenant := l.Row.Scope.Tenant
	if !isRecord || len(c.Versioning[tenant]) == 0 || c.CurrentName(tenant, place.Directory) != place.Key {
		return
	}
	plain, _ := c.ContentOf(tenant, place.Directory, releases.MaxReplacedFiles)
	for _, f := range plain.Files {
		if f.Row.Lock == nil {
			continue
		}
		if state := c.linkEntry(l, place.Directory+f.Path); c.carrierOf(l, state) == path {
			c.noteChange(e, l, state, f.Row, true)
		}
	}
}

// queueWithdrawn queues the deletions of the plain files of a current release that has been sent. A restored receiver
// lacks their tombstones, so the release has created them again. It does nothing for other paths.
func (c *State) queueWithdrawn(l *End, path string, since int64) {
	place, isRecord := release.Parse(path)
	tenant, dir := l.Row.Scope.Tenant, place.Directory
	if !isRecord || c.CurrentName(tenant, dir) != place.Key || !c.Has(l.tombstoneKey(dir)) {
		return
	}
	r := c.FindRelease(tenant, dir, place.Key)
	stored, _ := c.ContentOf(tenant, release.FilesDir(dir, r.Id), model.MaxAtomicFiles)
	for _, f := range stored.Files {
		path := dir + f.Path
		if c.Exists(l.tombstoneKey(path)) && c.pendingAt(l, path) == nil && !c.linkEntry(l, path).Stamp.GetPublished() {
			c.enqueueCopy(l, path, 0, since)
		}
	}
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
	dirs := parentsOf(path)
	place, isRecord := release.Parse(path)
	if isRecord {
		dirs = []string{place.Directory}
	}
	for _, dir := range dirs {
		c.stampCurrentRelease(e, l, dir)
	}
	state := c.linkEntry(l, path)
	switch carrier := c.carrierOf(l, state); {
	case carrier != "":
		return c.linkEntry(l, carrier)
	case state.Release != nil:
		c.stampReleaseFiles(l, c.FindRelease(l.Row.Scope.Tenant, place.Directory, place.Key))
	case state.Stamp.GetPublished(): // its release is gone
		state.Stamp = link.Plain(state.Stamp)
		c.stampPath(e, l, path, state.Row, state.Stamp)
	}
	return state
}

// stampCurrentRelease gives stamps to a directory whose current release is older than the link, if it is one. The paths
// that have changed since the activation get a greater stamp, and are queued as plain changes.
func (c *State) stampCurrentRelease(e core.Entry, l *End, dir string) {
	tenant := l.Row.Scope.Tenant
	r := c.FindRelease(tenant, dir, model.LatestRelease)
	if r == nil || model.CheckReleaseDirectory(dir) != nil || c.LinkOver(tenant, dir) != l ||
		c.Exists(l.floorKey(dir)) || r.Files > model.MaxAtomicFiles {
		return
	}
	activation := &messages.LinkStamp{
		Link: l.Row.Scope.Id, Origin: c.linkOrigin(), Published: true,
		TimeUs: link.Micros(c.DirRow(tenant, dir).SinceUnixMs),
	}
	var same []*messages.ListedFile
	var changed []string
	for _, f := range c.stampReleaseFiles(l, r) {
		switch state := c.linkEntry(l, dir+f.Path); {
		case state.Stamp != nil:
		case state.Row == nil:
			changed = append(changed, state.Path)
		case releases.SameFile(state.Row, f.Row):
			same = append(same, f)
		}
	}
	c.stampDirectory(l, dir, same, activation)
	plain, _ := c.ContentOf(tenant, dir, math.MaxInt)
	for _, f := range plain.Files {
		if f.Row.LinkStamp.GetLink() != l.Row.Scope.Id {
			changed = append(changed, dir+f.Path)
		}
	}
	for _, path := range changed {
		later := link.Plain(activation)
		later.TimeUs++
		row := c.FileAt(namespace.FileKey(tenant, path))
		c.stampPath(e, l, path, row, later)
		c.enqueueCopy(l, path, row.GetSizeBytes(), 0)
	}
	record := c.linkEntry(l, release.NamePath(dir, r.Name))
	stamp := link.Plain(activation)
	if record.Stamp != nil {
		stamp = link.Next(l.Row, record.Stamp, c.linkOrigin(), e.Cmd.ProposedUnixMs)
	}
	stamp.Activation = activation
	c.stampRecord(l, record.Path, stamp)
	c.enqueueCopy(l, record.Path, r.SizeBytes, 0)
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
	files, _, next := c.List(scope.Tenant, release.FilesDir(place.Directory, r.Id), "", q.After, model.MaxListLimit)
	size := 0
	for i, f := range files {
		if size >= link.MaxPageBytes {
			next = files[i-1].Path
			break
		}
		if state := link.Portable(c.linkEntry(l, f.Path)); state.Stamp != nil { // or the next walk stamps it
			page.Entries, size = append(page.Entries, state), size+proto.Size(state)
		}
	}
	page.Next = next
	return nil
}
