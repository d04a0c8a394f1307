package links

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// This file stamps and queues local changes of releases (docs/design.md "Links").

func (l *End) floorKey(dir string) string { return l.root() + "r" + dir }

// floorAt returns the newest activation in exactly this directory, or nil.
func (c *State) floorAt(l *End, dir string) *messages.LinkStamp {
	stamp := &messages.LinkStamp{}
	if !c.Get(l.floorKey(dir), stamp) {
		return nil
	}
	return stamp
}

// floorOver returns the newest activation that has replaced a path, and its directory. The stamp is nil if there is
// none.
func (c *State) floorOver(l *End, path string) (floor *messages.LinkStamp, dir string) {
	if model.InRecordsDir(path) || release.IsMarker(path) {
		return nil, ""
	}
	for _, parent := range slices.Backward(parentsOf(path)) {
		if !c.Has(l.floorKey(parent)) { // nor has any directory below it
			break
		}
		if stamp := c.floorAt(l, parent); stamp != nil && link.Compare(stamp, floor) >= 0 {
			floor, dir = stamp, parent
		}
	}
	return floor, dir
}

// parentsOf returns the directories with which a path begins, except the root.
func parentsOf(path string) (dirs []string) {
	for end := strings.LastIndexByte(path, '/'); end > 0; end = strings.LastIndexByte(path[:end], '/') {
		dirs = append(dirs, path[:end+1])
	}
	return dirs
}

// releaseChange is a client's command for a release in a linked directory.
type releaseChange struct {
	l        *End
	dir      string
	action   messages.ChangeRelease_Action
	record   *messages.LinkEntry // before the command
	current  bool                // it was the current release
	replaced []*messages.LinkStamp
}

// beforeReleaseChange reads the state that a command may change. It returns nil unless that is a linked release.
func (c *State) beforeReleaseChange(m *messages.ChangeRelease) *releaseChange {
	if m == nil || m.Action > messages.ChangeRelease_SET_KEEP || release.CheckChange(m) != nil {
		return nil
	}
	l, r := c.LinkOver(m.Tenant, m.Directory), c.FindRelease(m.Tenant, m.Directory, m.Name)
	if l == nil {
		return nil
	}
	return &releaseChange{
		l: l, dir: m.Directory, action: m.Action, current: r.GetCurrent(),
		record: c.linkEntry(l, release.NamePath(m.Directory, cmp.Or(r.GetName(), m.Name))),
	}
}

// carries reports whether the change of a path travels with the release. change may be nil.
func (change *releaseChange) carries(path string) bool {
	return change != nil && strings.HasPrefix(path, change.dir) && !release.IsMarker(path)
}

// noteReleaseChange stamps and queues what a successful command has done.
func (c *State) noteReleaseChange(e core.Entry, change *releaseChange, res *messages.CommandResult) {
	l, old := change.l, change.record
	switch row := c.RecordRow(l.Row.Scope.Tenant, old.Path); {
	case res.Created || change.action == messages.ChangeRelease_ACTIVATE:
		c.noteActivation(e, change, res.Release)
	case row == nil:
		c.noteDeletedRelease(e, l, old.Path, old.Stamp, change.current)
	case old.Stamp != nil && row.Version == e.Index: // as with tags, this must not undo an activation
		stamp := link.Next(l.Row, old.Stamp, c.linkOrigin(), e.Cmd.ProposedUnixMs)
		stamp.Epoch, stamp.TimeUs, stamp.Activation = old.Stamp.Epoch, old.Stamp.TimeUs+1, old.Stamp.Activation
		c.queueRecord(e, l, old.Path, stamp)
	}
}

// noteActivation gives one stamp to a release's record and to its directory. Only the record is queued, with the age of
// the oldest unsent change that the release replaces.
func (c *State) noteActivation(e core.Entry, change *releaseChange, r *messages.Release) {
	l, dir := change.l, change.dir
	files := c.stampReleaseFiles(l, r)
	floor, _ := c.floorOver(l, dir)
	replaced := append(change.replaced, floor, change.record.Stamp)
	for _, below := range c.KeysBelow(l.floorKey(dir)) {
		replaced = append(replaced, c.floorAt(l, dir+below))
	}
	for _, f := range files {
		replaced = append(replaced, c.linkEntry(l, dir+f.Path).Stamp)
	}
	var unsent []*messages.LinkPending
	for _, path := range c.KeysBelow(l.PendingKey(dir)) {
		if change.carries(dir + path) {
			replaced, unsent = append(replaced, c.linkEntry(l, dir+path).Stamp), append(unsent, c.dequeue(l, dir+path))
		}
	}
	activation := link.Activation(l.Row, replaced, c.linkOrigin(), e.Cmd.ProposedUnixMs)
	c.stampDirectory(l, dir, files, activation)
	stamp := link.Plain(activation)
	stamp.Activation = activation
	c.queueRecord(e, l, change.record.Path, stamp, unsent...)
}

// stampDirectory makes an activation the floor of a directory, and the stamp of the plain files that it has taken from
// these files of the release.
func (c *State) stampDirectory(l *End, dir string, files []*messages.ListedFile, activation *messages.LinkStamp) {
	c.SetRow(l.floorKey(dir), activation)
	for _, f := range files {
		key := namespace.FileKey(l.Row.Scope.Tenant, dir+f.Path)
		row := c.FileAt(key)
		row.LinkStamp = proto.CloneOf(activation)
		row.LinkStamp.Content = f.Row.LinkStamp.GetContent()
		c.SetRow(key, row)
		c.Remove(l.tombstoneKey(dir + f.Path))
		c.dequeue(l, dir+f.Path)
	}
	for _, path := range c.KeysBelow(l.missingKey(dir)) {
		if !release.IsMarker(dir + path) {
			c.arrived(l, dir+path, activation)
		}
	}
}

// stampReleaseFiles names the content of a release's files, and returns them. Rows that share their records get the
// same name, by which the other cluster shares them, too.
func (c *State) stampReleaseFiles(l *End, r *messages.Release) []*messages.ListedFile {
	scope, stored := l.Row.Scope, release.FilesDir(r.Directory, r.Id)
	content, _ := c.ContentOf(scope.Tenant, stored, model.MaxAtomicFiles)
	for _, f := range content.Files {
		name := f.Row.LinkStamp.GetContent()
		if name == 0 {
			place := f.Row.Manifest
			for _, x := range f.Row.Extents {
				place = table.Scramble(place ^ xxhash.Sum64String(storage.RecordAt(x).Key("")))
			}
			name = 1 | xxhash.Sum64(fmt.Append(nil, c.ClusterRow.ClusterId, c.ClusterRow.Generation, place))
		}
		if stamp := link.ReleaseFileStamp(scope.Id, name); !proto.Equal(stamp, f.Row.LinkStamp) {
			f.Row.LinkStamp = stamp
			c.SetRow(namespace.FileKey(scope.Tenant, stored+f.Path), f.Row)
		}
	}
	return content.Files
}

// noteDeletedRelease queues the deletion of a release. The files of a current one stay as plain files, which a walk
// sends if they have not arrived.
func (c *State) noteDeletedRelease(e core.Entry, l *End, path string, replaced *messages.LinkStamp, current bool) {
	place, _ := release.Parse(path)
	stamp := link.Next(l.Row, replaced, c.linkOrigin(), e.Cmd.ProposedUnixMs)
	stamp.Activation, stamp.WasCurrent = c.floorAt(l, place.Directory), current
	c.queueRecord(e, l, path, stamp)
	if current {
		c.requestWalk(l)
	}
}

// requestWalk asks for a comparison, as an operator would.
func (c *State) requestWalk(l *End) {
	settings := proto.CloneOf(l.Row.Terms.Settings)
	settings.Compares++
	l.Row.Terms = link.Merge(l.Row.Terms, &messages.LinkTerms{Settings: settings})
	c.Touch(l)
}

// queueRecord stamps and queues the record of a release, or its deletion.
func (c *State) queueRecord(
	e core.Entry, l *End, path string, stamp *messages.LinkStamp, unsent ...*messages.LinkPending,
) {
	r := c.stampRecord(l, path, stamp)
	p := c.newPending(e, l, r.GetSizeBytes())
	if r == nil {
		p.Queue = messages.LinkQueue_LINK_DELETED
	}
	c.enqueueAfter(l, path, p, append(unsent, c.dequeue(l, path)))
}

// stampRecord is stampPath for the address of a release. It returns the release, or nil if it is deleted.
func (c *State) stampRecord(l *End, path string, stamp *messages.LinkStamp) *messages.Release {
	row := c.RecordRow(l.Row.Scope.Tenant, path)
	if row != nil {
		row.LinkStamp = stamp
		c.SetRow(releases.RecordKey(l.Row.Scope.Tenant, path), row)
	}
	c.noteStamp(l, path, stamp, row == nil)
	return row.GetRelease()
}

// SpareOldestUnsent marks the release of a directory that has waited longest for a link as kept. So that release can
// arrive, however fast newer ones are published.
func (c *State) SpareOldestUnsent(tenant, dir string, all []*messages.Release) []*messages.Release {
	l := c.LinkOver(tenant, dir)
	if l == nil {
		return all
	}
	var oldest *messages.Release
	var first uint64
	for _, r := range all {
		if p := c.pendingAt(l, release.NamePath(dir, r.Name)); p != nil && (oldest == nil || p.FirstChange < first) {
			oldest, first = r, p.FirstChange
		}
	}
	if oldest != nil {
		oldest.Keep = true
	}
	return all
}

// scheduleRetention schedules keep_releases again if a path is a record that has entered or left the queues.
func (c *State) scheduleRetention(l *End, path string) {
	if place, ok := release.Parse(path); ok {
		c.Planner.Schedule(releases.DirKey(l.Row.Scope.Tenant, place.Directory))
	}
}
