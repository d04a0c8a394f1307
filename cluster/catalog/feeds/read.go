package feeds

import (
	"cmp"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/encoding/protowire"

	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// The queries read rows and not the cached feeds, so that a view can answer them.

// ChangesPage answers a ChangesQuery. It returns not_found if no feed contains the prefix, and cursor_expired if the
// feed cannot continue at the cursor without a gap.
func (c *State) ChangesPage(tenant string, m *messages.ChangesQuery) (*messages.ChangesPage, error) {
	const op = "read changes"
	row := c.feedFor(tenant, m.Prefix, m.After)
	var refused *messages.CommandResult
	switch after := m.After; {
	case after == nil && row == nil:
		refused = refusal.New(model.ReasonNoFeed, "prefix", m.Prefix)
	case after == nil:
		return &messages.ChangesPage{Cursor: c.cursorAt(row, row.Last), FeedPrefix: row.Prefix}, nil
	case row == nil:
		refused = refusal.New("cursor_of_other_feed")
	case after.Number < row.Trimmed:
		refused = refusal.New("cursor_trimmed")
	// The log has lost entries that the consumer may have seen, here or in its listing.
	case after.Number > row.Last || after.History != c.cursorAt(row, after.Number).History:
		refused = refusal.New("cursor_replaced")
	default:
		return c.pageAfter(row, m), nil
	}
	return nil, refused.Err(op)
}

// feedFor returns the feed that contains a prefix and that the cursor belongs to, or nil. Without a cursor it returns
// the deepest one, which has the fewest changes of other prefixes.
func (c *State) feedFor(tenant, prefix string, cursor *messages.ChangeCursor) *messages.FeedRow {
	for end := strings.LastIndexByte(prefix, '/'); end >= 0; end = strings.LastIndexByte(prefix[:end], '/') {
		row := table.Feeds.Get(c, tenant+"\x00"+prefix[:end+1])
		if row != nil && (cursor == nil || cursor.Feed == row.Id) {
			return row
		}
	}
	return nil
}

// cursorAt returns the cursor after a change from row.Trimmed to row.Last.
func (c *State) cursorAt(row *messages.FeedRow, number uint64) *messages.ChangeCursor {
	entry := row.TrimmedEntry
	if number > row.Trimmed {
		entry = journalOf(row).Get(c, number).GetEntry()
	}
	return c.cursorOf(row, number, entry)
}

// cursorOf returns the cursor after a change that an entry has made.
//
// A recovery or a takeover ends all cursors, even those before the first lost change, because their consumers may have
// listed files that no longer exist. Voters whose disks were restored continue in the same generation. They give the
// numbers of the forgotten changes to other entries, which the hash tells apart.
func (c *State) cursorOf(row *messages.FeedRow, number, entry uint64) *messages.ChangeCursor {
	generation := table.Scramble(xxhash.Sum64String(c.ClusterRow.GetFork()) + c.ClusterRow.GetGeneration())
	return &messages.ChangeCursor{Feed: row.Id, Number: number, History: table.Scramble(generation + entry)}
}

// pageAfter returns the changes after a valid cursor. It passes at most table.BudgetRows rows, so a page can be empty
// although more follow.
func (c *State) pageAfter(row *messages.FeedRow, m *messages.ChangesQuery) *messages.ChangesPage {
	page := &messages.ChangesPage{FeedPrefix: row.Prefix}
	limit := int(min(cmp.Or(m.Limit, feed.MaxPageChanges), feed.MaxPageChanges))
	passed := m.After.Number
	pageBytes := 0
	scannedBytes := 0
	journalOf(row).Read(c, passed, func(number uint64, key, value string) bool {
		passed = number
		scannedBytes += len(value)
		if strings.HasPrefix(pathOf(value), m.Prefix) {
			change := &messages.ChangeRow{}
			c.Decode(key, value, change)
			page.Changes = append(page.Changes,
				&messages.Change{Cursor: c.cursorOf(row, number, change.Entry), Row: change})
			pageBytes += len(value)
		}
		return len(page.Changes) < limit && pageBytes < feed.MaxPageBytes &&
			number-m.After.Number < table.BudgetRows && scannedBytes < table.BudgetBytes
	})
	page.Cursor = c.cursorAt(row, passed)
	page.More = passed < row.Last
	return page
}

// pathOf returns the path of an encoded change row without decoding it. The canonical encoding begins with the path:
// one byte for its tag, its length, and its text.
func pathOf(value string) string {
	head := []byte(value[:min(len(value), 4)])
	if len(head) == 0 {
		return ""
	}
	length, n := protowire.ConsumeVarint(head[1:])
	if n < 0 || length > uint64(len(value)-1-n) {
		return ""
	}
	return value[1+n:][:length]
}

// FeedsPage answers a FeedsQuery. The feeds of a tenant fit into one page.
func (c *State) FeedsPage(tenant string, m *messages.FeedsQuery) *messages.FeedsPage {
	page := &messages.FeedsPage{}
	table.Feeds.Scan(c, tenant+"\x00", "", func(_ string, row *messages.FeedRow) bool {
		if strings.HasPrefix(row.Prefix, m.Prefix) || strings.HasPrefix(m.Prefix, row.Prefix) {
			page.Feeds = append(page.Feeds, &messages.Feed{Row: row})
		}
		return true
	})
	for _, f := range page.Feeds {
		f.Oldest = c.cursorAt(f.Row, f.Row.Trimmed)
		f.Newest = c.cursorAt(f.Row, f.Row.Last)
		f.OldestUnixMs = journalOf(f.Row).Get(c, f.Row.Trimmed+1).GetAtUnixMs()
	}
	return page
}

// maxHintedFeeds keeps the reply of ChangedFeeds small.
const maxHintedFeeds = 1_000

// ChangedFeeds returns the feeds that have changed since the position of an earlier reply, which may be nil.
func (c *State) ChangedFeeds(since *messages.LogPosition) *messages.AwaitChangesReply {
	now := &messages.LogPosition{
		Generation: c.ClusterRow.GetGeneration(), Term: c.ClusterRow.GetTerm(), Index: c.AppliedIndex,
	}
	reply := &messages.AwaitChangesReply{Position: now}
	// The index of another master may belong to another history.
	sameLog := since != nil && since.Generation == now.Generation && since.Term == now.Term
	if !sameLog || since.Index < c.FeedsKnownSince || since.Index > now.Index {
		reply.All = true
		return reply
	}
	if since.Index >= c.FeedsChangedAt {
		return reply
	}
	for _, f := range c.ChangeFeeds {
		if f.changedAt > since.Index {
			reply.Feeds = append(reply.Feeds, f.Row.Id)
		}
	}
	if len(reply.Feeds) > maxHintedFeeds {
		reply.Feeds = nil
		reply.All = true
	}
	return reply
}
