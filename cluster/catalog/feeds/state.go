package feeds

import (
	"cmp"
	"slices"
	"strings"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/catalog/versions"
	"tiercel/messages"
	"tiercel/store/kv"
)

// State adds change feeds to the files.
type State struct {
	versions.State
	ChangeFeeds []*Feed // sorted by tenant and prefix
	// Cause is that of the changes that are being made. Apply sets it for each entry, and an activation for its steps.
	Cause messages.ChangeRow_Cause
	// FeedsChangedAt is the index of the newest entry that has changed any feed. FeedsKnownSince is the index after
	// which Feed.changedAt is complete: that of the load, or of the last removal of a feed. They are not in the state.
	FeedsChangedAt, FeedsKnownSince uint64

	feedsOf map[string]map[string]*Feed // by tenant and prefix
	pending pending                     // empty between entries
}

// New returns the state of an index, before any row is loaded.
func New(ix kv.Index) State { return State{State: versions.New(ix)} }

// Feed is a cached feed row.
type Feed struct {
	table.Marks
	Tenant    string
	Row       *messages.FeedRow
	changedAt uint64 // index of its newest change, or 0; not part of the state
}

// Key implements table.CachedRow.
func (f *Feed) Key() string { return table.Feeds.Prefix + f.Tenant + "\x00" + f.Row.Prefix }

// Encoded implements table.CachedRow.
func (f *Feed) Encoded(c *table.State) string { return c.Encode(f.Row) }

func journalOf(row *messages.FeedRow) table.Journal[messages.ChangeRow, *messages.ChangeRow] {
	return table.Changes.Journal(table.Hex(row.Id, 16), &row.Trimmed, &row.Last)
}

// CacheFeed adds a feed to the cached ones.
func (c *State) CacheFeed(tenant string, row *messages.FeedRow) *Feed {
	f := &Feed{Tenant: tenant, Row: row}
	at, _ := slices.BinarySearchFunc(c.ChangeFeeds, f, func(a, b *Feed) int {
		return cmp.Or(strings.Compare(a.Tenant, b.Tenant), strings.Compare(a.Row.Prefix, b.Row.Prefix))
	})
	c.ChangeFeeds = slices.Insert(c.ChangeFeeds, at, f)
	if c.feedsOf == nil {
		c.feedsOf = map[string]map[string]*Feed{}
	}
	if c.feedsOf[tenant] == nil {
		c.feedsOf[tenant] = map[string]*Feed{}
	}
	c.feedsOf[tenant][row.Prefix] = f
	return f
}

// FeedAt returns the feed of exactly this directory, or nil.
func (c *State) FeedAt(tenant, prefix string) *Feed { return c.feedsOf[tenant][prefix] }

// feedsOver yields the feeds that contain a path, the deepest first.
func (c *State) feedsOver(tenant, path string) func(yield func(*Feed) bool) {
	return func(yield func(*Feed) bool) {
		all := c.feedsOf[tenant]
		if len(all) == 0 {
			return
		}
		for end := strings.LastIndexByte(path, '/'); end >= 0; end = strings.LastIndexByte(path[:end], '/') {
			if f := all[path[:end+1]]; f != nil && !yield(f) {
				return
			}
		}
	}
}

// hasFeed reports whether any feed contains a path.
func (c *State) hasFeed(tenant, path string) bool {
	for range c.feedsOver(tenant, path) {
		return true
	}
	return false
}
