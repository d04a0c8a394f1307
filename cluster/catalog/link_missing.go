package catalog

import (
	"cmp"
	"strconv"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// A path is missing from the offer of a file until that change or a newer one is applied. So a cluster can name what it
// lacks when the other one is lost.

func (l *linkEnd) missingKey(path string) string { return l.root() + "w" + path }

func (l *linkEnd) incompleteKey(stored string) string { return l.root() + "x" + stored }

// missingAt returns the offered entry that a path waits for, or nil.
func (c *Catalog) missingAt(l *linkEnd, path string) *messages.LinkEntry {
	in := &messages.LinkEntry{}
	if !c.get(l.missingKey(path), in) {
		return nil
	}
	return in
}

// noteMissing records an offered file that was not applied, unless link.MaxMissing paths are recorded already.
// alone says that the offer has no other entries, so that a release was found to be incomplete.
func (c *Catalog) noteMissing(l *linkEnd, in *messages.LinkEntry, alone bool) {
	old, most, row := c.missingAt(l, in.Path), uint64(link.MaxMissing), &messages.FileRow{}
	row.SizeBytes = contentBytes(in.Path, in.Row)
	outdated := link.Compare(in.Stamp, old.GetStamp()) < 0
	// A release cannot arrive unless it is recorded, and a restored sender no longer has the newer one.
	if model.InReleasesDir(in.Path) {
		most, row.Meta = most+model.MaxReleases, in.Row.Meta
		outdated = outdated && !alone
	}
	if old == nil && l.row.Missing >= most || outdated {
		return
	}
	if stored := filesDirOf(in.Path, row); stored != "" {
		if old != nil && filesDirOf(in.Path, old.Row) != stored {
			c.endIncomplete(l, filesDirOf(in.Path, old.Row))
		}
		c.set(l.incompleteKey(stored), in.Path)
	}
	if old == nil {
		l.row.Missing++
		c.touch(l)
	}
	c.setRow(l.missingKey(in.Path), &messages.LinkEntry{
		Row:     row,
		Stamp:   &messages.LinkStamp{Epoch: in.Stamp.Epoch, TimeUs: in.Stamp.TimeUs, Origin: in.Stamp.Origin},
		Pending: &messages.LinkPending{Change: in.Pending.GetChange()},
	})
}

// forgetMissing ends the wait of a path for each change that done accepts.
func (c *Catalog) forgetMissing(l *linkEnd, path string, done func(*messages.LinkEntry) bool) {
	if l.row.Missing == 0 {
		return
	}
	if in := c.missingAt(l, path); in != nil && done(in) {
		c.remove(l.missingKey(path))
		l.row.Missing--
		c.touch(l)
		if stored := filesDirOf(path, in.Row); stored != "" {
			c.endIncomplete(l, stored)
		}
	}
}

// filesDirOf returns the stored directory of the files of a release, or "" if the path is not that of its record.
func filesDirOf(path string, record *messages.FileRow) string {
	place, ok := release.Parse(path)
	if !ok {
		return ""
	}
	return release.FilesDir(place.Directory, release.FromRecord(place.Directory, record).GetId())
}

// endIncomplete stops accepting the files of a release.
func (c *Catalog) endIncomplete(l *linkEnd, stored string) {
	c.remove(l.incompleteKey(stored))
	c.dropIncomplete(l, stored)
}

// dropIncomplete removes the files that have arrived of a release, unless it is complete.
func (c *Catalog) dropIncomplete(l *linkEnd, stored string) {
	place, _ := release.Parse(stored)
	if tenant := l.row.Scope.Tenant; !c.exists(fileKey(tenant, release.IDPath(place.Directory, place.Key))) {
		c.dropReleaseFiles(tenant, &messages.Release{Directory: place.Directory, Id: place.Key})
	}
}

// dropAllIncomplete removes the files of all incomplete releases. Their records stay missing.
func (c *Catalog) dropAllIncomplete(l *linkEnd) {
	for _, stored := range c.keysBelow(l.incompleteKey("")) {
		c.dropIncomplete(l, stored)
	}
}

// limitIncomplete notes that a file of a release was stored. After every model.MaxReleaseFiles of them it counts the
// files of incomplete releases, and removes them all if they exceed link.MaxIncompleteFiles.
func (c *Catalog) limitIncomplete(l *linkEnd) {
	key, tenant := l.root()+"n", l.row.Scope.Tenant
	value, _ := c.ix.Get(key)
	if uncounted, _ := strconv.Atoi(value); uncounted+1 < model.MaxReleaseFiles {
		c.set(key, strconv.Itoa(uncounted+1))
		return
	}
	c.remove(key)
	files := 0
	for _, stored := range c.keysBelow(l.incompleteKey("")) {
		if place, _ := release.Parse(stored); !c.exists(fileKey(tenant, release.IDPath(place.Directory, place.Key))) {
			c.ascend(fileKey(tenant, stored), func(string, string) bool { files++; return true })
		}
	}
	if files > link.MaxIncompleteFiles {
		c.dropAllIncomplete(l)
	}
}

// arrivesOverLink reports whether a link waits for the files of a release.
func (c *Catalog) arrivesOverLink(tenant, dir, id string) bool {
	l := c.linkOver(tenant, dir)
	return l != nil && c.exists(l.incompleteKey(release.FilesDir(dir, id)))
}

// arrived ends the wait of a path that has the change with this stamp.
func (c *Catalog) arrived(l *linkEnd, path string, stamp *messages.LinkStamp) {
	c.forgetMissing(l, path, func(in *messages.LinkEntry) bool { return link.Compare(in.Stamp, stamp) <= 0 })
}

// forgetWithdrawn ends the waits for changes that the other cluster no longer has in its queues, as after a restore.
func (c *Catalog) forgetWithdrawn(l *linkEnd, peer *messages.LinkSite) {
	if l.row.Missing == 0 || peer == nil || link.Backlog(peer).Files > 0 {
		return
	}
	for _, path := range c.keysBelow(l.missingKey("")) {
		c.forgetMissing(l, path, func(in *messages.LinkEntry) bool { return in.Pending.Change <= peer.Changes })
	}
}

// keysBelow returns the keys that have a prefix, without it.
func (c *Catalog) keysBelow(prefix string) (keys []string) {
	c.ascend(prefix, func(rest, _ string) bool { keys = append(keys, rest); return true })
	return keys
}

// readMissing fills a page with missing paths in byte order.
func (c *Catalog) readMissing(l *linkEnd, q *messages.LinkQuery, page *messages.LinkPage) {
	limit, size := int(min(cmp.Or(q.Limit, link.MaxEntries), link.MaxEntries)), 0
	for _, path := range c.keysBelow(l.missingKey("")) {
		if path <= q.After {
			continue
		}
		if len(page.Entries) == limit || size >= link.MaxPageBytes {
			page.Next = page.Entries[len(page.Entries)-1].Path
			return
		}
		in := c.missingAt(l, path)
		in.Path = path
		page.Entries, size = append(page.Entries, in), size+proto.Size(in)
	}
}
