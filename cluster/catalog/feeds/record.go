package feeds

import (
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/feed"
	"tiercel/messages"
)

// pending has what the current entry has changed below the directories of feeds.
type pending struct {
	files []observedFile // in the order of their first change
	index map[string]int // of each key in files
	refs  []observedRef
}

// observedFile has the encoded current file of a path before the entry, and now. A value is "" if there is none.
type observedFile struct {
	tenant, path  string
	key           string
	before, after string
	cause         messages.ChangeRow_Cause
}

type observedRef struct {
	tenant string
	change *messages.ChangeRow
}

// Observe must follow each change of a file row.
func (c *State) Observe(key, before, after string) {
	if len(c.ChangeFeeds) == 0 {
		return
	}
	// The keys of old versions, staged files and the files of releases have a character before the slash of the path.
	tenant, path, _ := strings.Cut(key[len(table.PrefixFile):], "\x00")
	if !strings.HasPrefix(path, "/") || !c.hasFeed(tenant, path) {
		return
	}
	p := &c.pending
	// A rule may replace a row by removing it first. Only the difference over the whole entry is a change, because no
	// reader sees the states in between.
	if at, seen := p.index[key]; seen {
		p.files[at].after = after
		p.files[at].cause = c.Cause
		return
	}
	if p.index == nil {
		p.index = map[string]int{}
	}
	p.index[key] = len(p.files)
	p.files = append(p.files,
		observedFile{tenant: tenant, path: path, key: key, before: before, after: after, cause: c.Cause})
}

// ObserveRef notes that a ref of a directory has got another meaning.
func (c *State) ObserveRef(tenant, dir string, cause messages.ChangeRow_Cause, ref *messages.RefChange) {
	if c.hasFeed(tenant, dir) {
		change := &messages.ChangeRow{Path: dir, Type: messages.ChangeRow_RELEASE, Cause: cause, Ref: ref}
		c.pending.refs = append(c.pending.refs, observedRef{tenant, change})
	}
}

// RecordChanges appends the observed changes to their feeds. It must be called at the end of each entry.
func (c *State) RecordChanges(e core.Entry) {
	p := &c.pending
	if len(p.files) == 0 && len(p.refs) == 0 {
		return
	}
	for _, f := range p.files {
		if change := c.changeOf(f); change != nil {
			c.record(e, f.tenant, change)
		}
	}
	// Refs come last, so that a consumer has applied all files of a release when it learns of the release.
	for _, r := range p.refs {
		c.record(e, r.tenant, r.change)
	}
	p.reset()
}

// reset empties p. It keeps the memory of a small entry for the next one.
func (p *pending) reset() {
	const keptFiles = 64
	if len(p.files) > keptFiles {
		*p = pending{}
		return
	}
	clear(p.index)
	clear(p.files)
	*p = pending{files: p.files[:0], index: p.index}
}

// changeOf returns the change of a file, or nil if clients see none.
func (c *State) changeOf(f observedFile) *messages.ChangeRow {
	after := c.DecodeFile(f.key, f.after)
	change := &messages.ChangeRow{Path: f.path, Type: feed.TypeOf(c.DecodeFile(f.key, f.before), after), Cause: f.cause}
	switch {
	case change.Type == messages.ChangeRow_TYPE_UNSPECIFIED:
		return nil
	case after != nil:
		change.File = feed.Listed(after)
	// S3's events name the delete marker. An older marker that has only become the newest version is not new.
	case c.RuleFor(f.tenant, f.path) != nil:
		var newest *messages.FileRow
		c.OutsideBudget(func() { newest = c.Newest(f.tenant, f.path) })
		if newest.GetDeleteMarker() && newest.LogIndex() == c.Applying {
			change.File = feed.Listed(newest)
		}
	}
	return change
}

// record appends a change to each feed that contains its path.
func (c *State) record(e core.Entry, tenant string, change *messages.ChangeRow) {
	change.AtUnixMs = e.Cmd.ProposedUnixMs
	change.RunningMs = max(c.Clock.RunningMs, 1) // FeedRow.OldestMs is 0 for an empty feed
	change.Entry = e.UniqueID()
	for f := range c.feedsOver(tenant, change.Path) {
		row := f.Row
		limit := row.MaxBytes
		// Deletions must succeed on full disks, and must not take more space than they free.
		if c.NoRoom {
			limit = min(limit, max(row.Bytes, bytesWithoutRoom))
		}
		if row.Trimmed == row.Last {
			row.OldestMs = change.RunningMs
		}
		row.NewestUnixMs = max(row.NewestUnixMs, change.AtUnixMs)
		change.BehindMs = uint64(row.NewestUnixMs - change.AtUnixMs)
		added := uint64(journalOf(row).Append(c, change))
		// The oldest changes make room, so a consumer that is behind never delays a write. If the limit was lowered, a
		// change removes only as much as it adds, and leaves the rest to Expire.
		limit = max(limit, row.Bytes)
		row.Bytes += added
		c.trim(row, func() bool { return row.Bytes > limit })
		c.Touch(f)
		f.changedAt = e.Index
		c.FeedsChangedAt = e.Index
	}
}

// bytesWithoutRoom is the size to which a feed may still grow while the disks have no room for metadata.
const bytesWithoutRoom = 1 << 20
