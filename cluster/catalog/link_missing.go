package catalog

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/link"
	"tiercel/messages"
)

// A path is missing from the offer of a file until that change or a newer one is applied. So a cluster can name what it
// lacks when the other one is lost.

func (l *linkEnd) missingKey(path string) string { return l.root() + "w" + path }

// missingAt returns the offered entry that a path waits for, or nil.
func (c *Catalog) missingAt(l *linkEnd, path string) *messages.LinkEntry {
	in := &messages.LinkEntry{}
	if !c.get(l.missingKey(path), in) {
		return nil
	}
	return in
}

// noteMissing records an offered file that was not applied, unless link.MaxMissing paths are recorded already.
func (c *Catalog) noteMissing(l *linkEnd, in *messages.LinkEntry) {
	old := c.missingAt(l, in.Path)
	if !c.since(8) || old == nil && l.row.Missing >= link.MaxMissing || link.Compare(in.Stamp, old.GetStamp()) < 0 {
		return
	}
	if old == nil {
		l.row.Missing++
		c.touch(l)
	}
	c.setRow(l.missingKey(in.Path), &messages.LinkEntry{
		Row:     &messages.FileRow{SizeBytes: in.Row.SizeBytes},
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
	}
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
