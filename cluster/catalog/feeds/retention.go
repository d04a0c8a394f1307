package feeds

import (
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// maxTrimDelayMs limits how long a change outlives its retention; see trimAt.
const maxTrimDelayMs = 60_000

// trim removes the oldest changes of a feed while it has some and more reports true. The caller stores the row.
func (c *State) trim(row *messages.FeedRow, more func() bool) {
	journal := journalOf(row)
	for row.Trimmed < row.Last && c.Halted == nil && more() {
		value, bytes := journal.Trim(c)
		// The cursor after this change stays valid, because no change after it is missing.
		removed := &messages.ChangeRow{}
		c.Decode(table.Changes.Prefix, value, removed)
		row.TrimmedEntry = removed.Entry
		row.Bytes -= uint64(bytes)
		row.OldestMs = journal.Get(c, row.Trimmed+1).GetRunningMs()
	}
}

// trimAt returns when Expire must trim a feed, on the expiry clock, or 0 if it is empty. That is a little after the
// retention of its oldest change. Otherwise a feed with steady writes would need an Expire for each change.
func trimAt(row *messages.FeedRow) uint64 {
	switch keepMs := row.KeepSeconds * 1000; {
	case row.Trimmed == row.Last:
		return 0
	case row.Bytes > row.MaxBytes:
		return row.OldestMs
	default:
		return row.OldestMs + keepMs + min(keepMs/10, maxTrimDelayMs)
	}
}

// NextTrimMs returns the earliest time of the expiry clock at which a feed must be trimmed, or 0.
func (c *State) NextTrimMs() (next uint64) {
	for _, f := range c.ChangeFeeds {
		if at := trimAt(f.Row); at != 0 && (next == 0 || at < next) {
			next = at
		}
	}
	return next
}

// FeedsBusy reports whether TrimFeeds has work to do now.
func (c *State) FeedsBusy() bool { return c.Due(c.NextTrimMs()) || c.Has(table.RemovedFeeds.Prefix) }

// TrimFeeds removes some changes that have outlived their retention or their feed.
func (c *State) TrimFeeds() {
	room := core.ExpiryRowsPerEntry
	take := func() bool {
		room--
		return room >= 0
	}
	for _, f := range c.ChangeFeeds {
		if row := f.Row; room > 0 && c.Due(trimAt(row)) {
			c.trim(row, func() bool {
				return (row.Bytes > row.MaxBytes || c.Due(row.OldestMs+row.KeepSeconds*1000)) && take()
			})
			c.Touch(f)
		}
	}
	// Removed feeds have their own share, so that neither kind of work can starve the other.
	room = core.ExpiryRowsPerEntry
	key, value := c.First(table.RemovedFeeds.Prefix)
	row := &messages.FeedRow{}
	if key == "" || !c.Decode(key, value, row) {
		return
	}
	for row.Trimmed < row.Last && take() {
		journalOf(row).Trim(c)
	}
	if row.Trimmed < row.Last {
		c.SetRow(key, row)
	} else {
		c.Remove(key)
	}
}
