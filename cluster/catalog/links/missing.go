package links

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/releases"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/cluster/release"
	"tiercel/messages"
)

// A path is missing from the offer of a file until that change or a newer one is applied. So a cluster can name what it
// lacks when the other one is lost.

func (l *End) missingKey(path string) string { return l.root() + "w" + path }

func (l *End) incompleteKey(stored string) string { return l.root() + "x" + stored }

// missingAt returns the offered entry that a path waits for, or nil.
func (c *State) missingAt(l *End, path string) *messages.LinkEntry {
	in := &messages.LinkEntry{}
	if !c.Get(l.missingKey(path), in) {
		return nil
	}
	return in
}

// maxMissingReleases can be recorded beyond link.MaxMissing.
const maxMissingReleases = 1_000

// noteMissing records an offered file that was not applied, unless link.MaxMissing paths are recorded already.
// alone says that the offer has no other entries, so that a release was found to be incomplete.
func (c *State) noteMissing(l *End, in *messages.LinkEntry, alone bool) {
	old := c.missingAt(l, in.Path)
	most := uint64(link.MaxMissing)
	outdated := link.Compare(in.Stamp, old.GetStamp()) < 0
	// A release cannot arrive unless it is recorded, so it has extra room. It may also replace a record with a greater
	// stamp, because a sender that was restored no longer has the newer one.
	if in.Release != nil {
		most += maxMissingReleases
		outdated = outdated && !alone
	}
	if (old == nil && l.Row.Missing >= most) || outdated {
		return
	}
	// The incomplete row admits the files of this release. If another release was awaited under the same name, what has
	// arrived of that one is dropped.
	if stored := filesDirOf(in.Path, in.Release); stored != "" {
		if old != nil && filesDirOf(in.Path, old.Release) != stored {
			c.endIncomplete(l, filesDirOf(in.Path, old.Release))
		}
		c.Set(l.incompleteKey(stored), in.Path)
	}
	if old == nil {
		l.Row.Missing++
		c.Touch(l)
	}
	c.SetRow(l.missingKey(in.Path), brief(&messages.LinkEntry{
		Row: in.Row, Release: in.Release,
		Stamp:   &messages.LinkStamp{Epoch: in.Stamp.Epoch, TimeUs: in.Stamp.TimeUs, Origin: in.Stamp.Origin},
		Pending: &messages.LinkPending{Change: in.Pending.GetChange()},
	}))
}

// forgetMissing ends the wait of a path for each change that done accepts.
func (c *State) forgetMissing(l *End, path string, done func(*messages.LinkEntry) bool) {
	if l.Row.Missing == 0 {
		return
	}
	if in := c.missingAt(l, path); in != nil && done(in) {
		c.Remove(l.missingKey(path))
		l.Row.Missing--
		c.Touch(l)
		if stored := filesDirOf(path, in.Release); stored != "" {
			c.endIncomplete(l, stored)
		} else {
			c.EndMultipart(l.Row.Scope.Tenant, arriving(path))
		}
	}
}

// filesDirOf returns the stored directory of the files of a release, or "" if the path is not that of its record.
func filesDirOf(path string, r *messages.Release) string {
	place, ok := release.Parse(path)
	if !ok {
		return ""
	}
	return release.FilesDir(place.Directory, r.GetKey())
}

// endIncomplete stops accepting the files of a release.
func (c *State) endIncomplete(l *End, stored string) {
	c.Remove(l.incompleteKey(stored))
	c.dropIncomplete(l, stored)
}

// dropIncomplete removes the parts that have arrived of a release, and its files unless it is complete.
func (c *State) dropIncomplete(l *End, stored string) {
	c.endArriving(l, stored)
	place, _ := release.Parse(stored)
	// A release gets its key row only when it is complete.
	if tenant := l.Row.Scope.Tenant; !c.Exists(releases.KeyRowAt(tenant, place.Directory, place.Key)) {
		c.DropReleaseFiles(tenant, &messages.Release{Directory: place.Directory, Key: place.Key})
	}
}

// dropAllIncomplete removes all incomplete files and releases. They stay missing.
func (c *State) dropAllIncomplete(l *End) {
	c.endArriving(l, "")
	for _, stored := range c.KeysBelow(l.incompleteKey("")) {
		c.dropIncomplete(l, stored)
	}
}

// ReleaseDirectories adds the directories in which a release is arriving to the directories with releases. It reads the
// link rows, because a view has not cached them.
func (c *State) ReleaseDirectories(tenant string, m *messages.ReleaseDirectoriesQuery) *messages.ReleaseDirectories {
	limit := int(min(cmp.Or(m.Limit, model.MaxListLimit), model.MaxListLimit))
	dirs := c.DirectoriesWithReleases(tenant, m.Prefix, limit)
	prefix := release.Below(m.Prefix)
	for _, name := range c.KeysBelow(table.PrefixLink) {
		l := &End{Row: &messages.LinkRow{}}
		if c.Get(table.PrefixLink+name, l.Row) && l.Row.Scope.Tenant == tenant {
			c.Ascend(l.incompleteKey(prefix), func(rest, _ string) bool {
				if place, _ := release.Parse(prefix + rest); strings.HasPrefix(place.Directory, m.Prefix) {
					dirs = append(dirs, place.Directory)
				}
				return !c.Exhausted()
			})
		}
	}
	slices.Sort(dirs)
	dirs = slices.Compact(dirs)
	return &messages.ReleaseDirectories{Origin: c.Origin(tenant, m.Prefix), Directories: dirs[:min(len(dirs), limit)]}
}

// ArrivesOverLink reports whether a link waits for the files of a release.
func (c *State) ArrivesOverLink(tenant, dir, key string) bool {
	l := c.LinkOver(tenant, dir)
	return l != nil && c.Exists(l.incompleteKey(release.FilesDir(dir, key)))
}

// arrived ends the wait of a path that has the change with this stamp.
func (c *State) arrived(l *End, path string, stamp *messages.LinkStamp) {
	c.forgetMissing(l, path, func(in *messages.LinkEntry) bool { return link.Compare(in.Stamp, stamp) <= 0 })
}

// forgetWithdrawn ends the waits for changes that the other cluster no longer has in its queues, as after a restore.
// peer is a report that is about to be stored.
//
// A report that counts fewer changes than an offer was either read before that offer, or comes from a cluster whose
// counter was restored. The next report decides, because the driver reads it only after this one was logged.
func (c *State) forgetWithdrawn(l *End, peer *messages.LinkSite) {
	last := l.Row.Report.GetPeer()
	if l.Row.Missing == 0 || peer == nil || link.Backlog(peer).Files > 0 ||
		proto.Equal(peer, last) || peer.NowUnixMs < last.GetNowUnixMs() { // a repeated or late call
		return
	}
	for _, path := range c.KeysBelow(l.missingKey("")) {
		c.forgetMissing(l, path, func(in *messages.LinkEntry) bool {
			// The peer's queues are empty. So a change that it had counted by the time of this report will never come.
			withdrawn := in.Pending.Change <= peer.Changes
			if !withdrawn {
				// Lower the number, so that the next report with empty queues ends the wait.
				in.Pending.Change = peer.Changes
				c.SetRow(l.missingKey(path), in)
			}
			return withdrawn
		})
	}
}

// readMissing fills a page with missing paths in byte order.
func (c *State) readMissing(l *End, q *messages.LinkQuery, page *messages.LinkPage) {
	limit := int(min(cmp.Or(q.Limit, link.MaxEntries), link.MaxEntries))
	size := 0
	for _, path := range c.KeysBelow(l.missingKey("")) {
		if path <= q.After {
			continue
		}
		if len(page.Entries) == limit || size >= link.MaxPageBytes {
			page.Next = page.Entries[len(page.Entries)-1].Path
			return
		}
		in := c.missingAt(l, path)
		in.Path = path
		page.Entries = append(page.Entries, in)
		size += proto.Size(in)
	}
}
