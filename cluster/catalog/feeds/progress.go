package feeds

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/feed"
	"tiercel/messages"
)

// feedOf returns the cached row of the feed that a subscription reads, or nil.
func (c *State) feedOf(tenant string, row *messages.SubscriptionRow) *messages.FeedRow {
	for f := range c.feedsOver(tenant, row.Prefix) {
		if f.Row.Id == row.Position.GetFeed() {
			return f.Row
		}
	}
	return nil
}

// ackWebhooks stores the progress of deliveries. It adds no row, so it also works on full disks.
func (c *State) ackWebhooks(e core.Entry, ack *messages.AckWebhooks) *messages.CommandResult {
	if term := c.ClusterRow.GetTerm(); ack.GetTerm() != term {
		return refusal.New("stale_term", "term", refusal.Decimal(term), "master", "another master")
	}
	res := &messages.CommandResult{Version: e.Index, Verdicts: make([]byte, len(ack.GetProgress()))}
	for i, p := range ack.GetProgress() {
		name := subscriptionName(p.GetTenant(), p.GetBucket(), p.GetTarget())
		row := table.Subscriptions.Get(c, name)
		if row.GetId() != p.GetId() { // its bucket may have been deleted
			name = endingName(p.GetTenant(), p.GetBucket(), p.GetTarget(), p.GetId())
			row = table.Subscriptions.Get(c, name)
		}
		if row == nil || row.Id != p.Id || len(p.Error) > feed.MaxErrorBytes || !c.continues(row, p) {
			continue
		}
		if row.EndsAfter != 0 && p.Position.Number >= row.EndsAfter {
			// The verdict stays 0, which ends the delivery before it sends the changes of a later bucket.
			table.Subscriptions.Delete(c, name)
			continue
		}
		switch {
		case p.Error == "":
			row.FailingSinceUnixMs = 0
		case row.Error == "":
			row.FailingSinceUnixMs = e.Cmd.ProposedUnixMs
		}
		if p.Gap {
			row.GapUnixMs = e.Cmd.ProposedUnixMs
		}
		row.Position = p.Position
		row.Sending = p.Sending
		row.Error = p.Error
		table.Subscriptions.Put(c, name, row)
		res.Verdicts[i] = 1
	}
	return res
}

// continues reports whether progress follows from what a row has. A command that was delayed does not.
func (c *State) continues(row *messages.SubscriptionRow, p *messages.WebhookProgress) bool {
	f := c.feedOf(p.Tenant, row)
	at := p.Position
	switch {
	case f == nil || at.GetFeed() != f.Id || at.Number < row.Position.Number || max(at.Number, p.Sending) > f.Last:
		return false
	// The delivery may have passed changes that the present rules select.
	case p.RulesVersion != row.RulesVersion:
		return false
	case p.Sending != 0 && p.Sending <= at.Number:
		return false
	// The delivery does not know yet that its bucket was deleted. The next one ends its batch in time.
	case row.EndsAfter != 0 && at.Number < row.EndsAfter && p.Sending > row.EndsAfter:
		return false
	// A batch in flight keeps its end, which its id depends on.
	case at.Number == row.Position.Number && row.Sending != 0 && p.Sending != row.Sending && !p.Gap:
		return false
	}
	// An expired position is stored, too: the next read then reports the gap.
	return proto.Equal(at, row.Position) || at.Number < f.Trimmed || at.History == c.cursorAt(f, at.Number).History
}

// SubscriptionsPage answers a SubscriptionsQuery. It uses the cached feeds, so a view cannot answer it.
func (c *State) SubscriptionsPage(m *messages.SubscriptionsQuery) *messages.SubscriptionsPage {
	page := &messages.SubscriptionsPage{Term: c.ClusterRow.GetTerm()}
	prefix := ""
	switch {
	case m.GetTenant() != "" && m.Bucket != "":
		prefix = subscriptionName(m.Tenant, m.Bucket, "")
	case m.GetTenant() != "":
		prefix = m.Tenant + "\x00"
	}
	// A scan must not read other rows, so each row is found with a separate scan.
	next := func(after string) (name string, row *messages.SubscriptionRow) {
		table.Subscriptions.Scan(c, prefix, after+"\x00", func(n string, r *messages.SubscriptionRow) bool {
			name = n
			row = r
			return false
		})
		return name, row
	}
	listed := map[string]bool{} // targets
	size := 0
	for name, row := next(m.GetAfter()); row != nil; name, row = next(name) {
		tenant, _, _ := strings.Cut(name, "\x00")
		s := c.describe(tenant, row)
		page.Subscriptions = append(page.Subscriptions, s)
		size += proto.Size(s)
		if key := targetKey(tenant, row.Target); !listed[key] {
			listed[key] = true
			if target := table.Access.Get(c, key); target != nil {
				page.Targets = append(page.Targets, target)
				size += proto.Size(target)
			}
		}
		if size >= feed.MaxPageBytes {
			page.Next = name
			break
		}
	}
	return page
}

// describe returns a subscription with its lag.
func (c *State) describe(tenant string, row *messages.SubscriptionRow) *messages.Subscription {
	s := &messages.Subscription{Tenant: tenant, Row: row}
	if f := c.feedOf(tenant, row); f != nil {
		passed := max(row.Position.Number, f.Trimmed)
		s.LagChanges = f.Last - row.Position.Number
		s.OldestUnixMs = journalOf(f).Get(c, passed+1).GetAtUnixMs()
		s.Resume = c.cursorAt(f, passed)
		s.Newest = c.cursorAt(f, f.Last)
	}
	return s
}
