package links

import (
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
	// An activation replaces only plain files, not the records of releases or S3 directory markers.
	if model.InRecordsDir(path) || release.IsMarker(path) {
		return nil, ""
	}
	// From the top down. Has tests for a key prefix, and so for a floor in this directory or below it.
	for _, parent := range slices.Backward(parentsOf(path)) {
		if !c.Has(l.floorKey(parent)) { // nor has any directory below it
			break
		}
		if stamp := c.floorAt(l, parent); stamp != nil && link.Compare(stamp, floor) >= 0 {
			floor = stamp
			dir = parent
		}
	}
	return floor, dir
}

// parentsOf returns the directories with which a path begins, except the root, the deepest first.
func parentsOf(path string) (dirs []string) {
	for end := strings.LastIndexByte(path, '/'); end > 0; end = strings.LastIndexByte(path[:end], '/') {
		dirs = append(dirs, path[:end+1])
	}
	return dirs
}

// deleteLinkedRelease applies a client's deletion of a release, and queues it.
func (c *State) deleteLinkedRelease(e core.Entry, l *End, m *messages.ChangeRelease) *messages.CommandResult {
	r := c.FindRelease(m.Tenant, m.Directory, m.Name)
	old := c.linkEntry(l, release.NamePath(m.Directory, r.GetName()))
	res := c.ApplyLocal(e)
	if res.GetCode() == "" {
		c.noteDeletedRelease(e, l, old.Path, old.Stamp, r.GetCurrent())
	}
	return res
}

// NoteEditedRecord implements releases.Linker. It queues a record whose attributes have changed, with the lowest time
// after its old stamp, so that the edit loses against a concurrent activation in the other cluster.
func (c *State) NoteEditedRecord(e core.Entry, tenant string, r *messages.Release) {
	l := c.LinkOver(tenant, r.Directory)
	if l == nil {
		return
	}
	// A record without a stamp is older than the link. A walk will stamp and queue it, with this edit.
	if old := c.linkEntry(l, release.NamePath(r.Directory, r.Name)); old.Stamp != nil {
		stamp := link.Next(l.Row, old.Stamp, c.linkOrigin(), e.Cmd.ProposedUnixMs)
		stamp.Epoch = old.Stamp.Epoch
		stamp.TimeUs = old.Stamp.TimeUs + 1
		stamp.Activation = old.Stamp.Activation
		c.queueRecord(e, l, old.Path, stamp)
	}
}

// nameContent stamps a file of a release with a name for its content. Rows that share their records get the same name,
// by which the other cluster shares them, too.
func (c *State) nameContent(l *End, stored string, row *messages.FileRow) {
	name := row.LinkStamp.GetContent()
	if name == 0 {
		// place identifies where the bytes are stored: by the manifest of a large file, or by the records of a small
		// one.
		place := row.Manifest
		for _, x := range row.Extents {
			place = table.Scramble(place ^ xxhash.Sum64String(storage.RecordAt(x).Key("")))
		}
		// The lowest bit keeps the name from being 0, which means none.
		name = 1 | xxhash.Sum64(fmt.Append(nil, c.ClusterRow.ClusterId, c.ClusterRow.Generation, place))
	}
	if stamp := link.ReleaseFileStamp(l.Row.Scope.Id, name); !proto.Equal(stamp, row.LinkStamp) {
		row.LinkStamp = stamp
		c.Amend(namespace.FileKey(l.Row.Scope.Tenant, stored), row)
	}
}

// noteDeletedRelease queues the deletion of a release. The files of a current one stay as plain files, which a walk
// sends if they have not arrived.
func (c *State) noteDeletedRelease(e core.Entry, l *End, path string, replaced *messages.LinkStamp, current bool) {
	place, _ := release.Parse(path)
	stamp := link.Next(l.Row, replaced, c.linkOrigin(), e.Cmd.ProposedUnixMs)
	// By these two fields the receiver tells whether a successor of its current release is still to come.
	stamp.Activation = c.floorAt(l, place.Directory)
	stamp.WasCurrent = current
	c.queueRecord(e, l, path, stamp)
	if current {
		c.requestWalk(l)
	}
}

// endsCurrent reports whether the address of a release has the directory's newest activation: as the current release r,
// or as the tombstone of one. r and the stamp may be nil.
func endsCurrent(r *messages.Release, stamp, floor *messages.LinkStamp) bool {
	return floor != nil && (r.GetCurrent() || (stamp.GetWasCurrent() && link.Compare(stamp.Activation, floor) == 0))
}

// noteDisplaced is called before an inactive release takes its address. If the current release or its tombstone is
// there, the other cluster must still learn that none is current. That tombstone is named after the key of r.
func (c *State) noteDisplaced(e core.Entry, l *End, r *messages.Release) {
	old := c.NamedRelease(l.Row.Scope.Tenant, r.Directory, r.Name)
	stamp := c.linkEntry(l, release.NamePath(r.Directory, r.Name)).Stamp
	if endsCurrent(old, stamp, c.floorAt(l, r.Directory)) {
		c.noteDeletedRelease(e, l, release.NamePath(r.Directory, r.Key), stamp, true)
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
func (c *State) queueRecord(e core.Entry, l *End, path string, stamp *messages.LinkStamp) {
	r := c.stampRecord(l, path, stamp)
	p := c.newPending(e, l, r.GetSizeBytes())
	if r == nil {
		p.Queue = messages.LinkQueue_LINK_DELETED
	}
	c.enqueueAfter(l, path, p, []*messages.LinkPending{c.dequeue(l, path)})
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

// Unsent reports whether the record of a release waits for a link.
func (c *State) Unsent(tenant, dir, name string) bool {
	l := c.LinkOver(tenant, dir)
	return l != nil && c.pendingAt(l, release.NamePath(dir, name)) != nil
}

// scheduleRetention schedules keep_releases again if a path is a record that has entered or left the queues.
func (c *State) scheduleRetention(l *End, path string) {
	if place, ok := release.Parse(path); ok {
		c.Planner.Schedule(releases.DirKey(l.Row.Scope.Tenant, place.Directory))
	}
}
