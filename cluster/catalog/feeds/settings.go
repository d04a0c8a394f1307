package feeds

import (
	"cmp"
	"slices"
	"strconv"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// SetFeed creates, changes or removes the feed of a directory. The result has Created for a new one.
func (c *State) SetFeed(e core.Entry, set *messages.SetFeed) *messages.CommandResult {
	if !c.Since(model.Version02) || feed.Check(set) != nil {
		return refusal.BadField("feed")
	}
	f := c.FeedAt(set.Tenant, set.Prefix)
	if set.Remove {
		if f == nil {
			return refusal.New(model.ReasonNoFeed, "prefix", set.Prefix)
		}
		if refused := c.checkUnsubscribed(f); refused != nil {
			return refused
		}
		c.removeFeed(e, f)
		return &messages.CommandResult{Version: e.Index}
	}
	created := f == nil
	old := &messages.FeedRow{KeepSeconds: feed.DefaultKeepSeconds, MaxBytes: feed.DefaultBytes}
	if !created {
		old = f.Row
	}
	maxBytes := cmp.Or(set.MaxBytes, old.MaxBytes)
	if created || maxBytes > old.MaxBytes {
		if refused := c.checkRoom(set, maxBytes); refused != nil {
			return refused
		}
	}
	if created {
		f = c.CacheFeed(set.Tenant, &messages.FeedRow{
			Prefix: set.Prefix, Id: e.UniqueID(), CreatedUnixMs: e.Cmd.ProposedUnixMs,
		})
	}
	f.Row.KeepSeconds = cmp.Or(set.KeepSeconds, old.KeepSeconds)
	f.Row.MaxBytes = maxBytes
	// The row is stored now and not after the batch, so that a new one is held by the principal of this command.
	c.SetRow(f.Key(), f.Row)
	return &messages.CommandResult{Version: e.Index, Created: created}
}

// checkRoom rejects a feed that is new or grows to maxBytes, if the tenant's feeds would exceed a limit.
func (c *State) checkRoom(set *messages.SetFeed, maxBytes uint64) *messages.CommandResult {
	if c.NoRoom {
		return refusal.New("no_room")
	}
	// A feed counts against the principal that has created it, even if another one enlarges it.
	holder := c.Principal
	if f := c.FeedAt(set.Tenant, set.Prefix); f != nil {
		holder = c.Holder(f.Key())
	} else if len(c.ChangeFeeds) >= feed.MaxPerCluster {
		return refusal.New("feeds_full", "limit", strconv.Itoa(feed.MaxPerCluster), "scope", "cluster")
	} else if refused := c.CheckHolding(set.Tenant, table.Feeds.Prefix, 1); refused != nil {
		return refused
	}
	prefixes := []string{set.Prefix}
	held := []string{set.Prefix}
	ofTenant := maxBytes
	ofHolder := maxBytes
	for _, other := range c.ChangeFeeds {
		if other.Tenant != set.Tenant || other.Row.Prefix == set.Prefix {
			continue
		}
		prefixes = append(prefixes, other.Row.Prefix)
		ofTenant += other.Row.MaxBytes
		if c.Holder(other.Key()) == holder {
			held = append(held, other.Row.Prefix)
			ofHolder += other.Row.MaxBytes
		}
	}
	const share = feed.MaxTenantBytes / 4 * 3
	switch {
	case len(prefixes) > feed.MaxPerTenant:
		return refusal.New("feeds_full", "limit", strconv.Itoa(feed.MaxPerTenant), "scope", "tenant")
	case feed.Depth(prefixes) > feed.MaxNested:
		return refusal.New("feeds_nested", "limit", strconv.Itoa(feed.MaxNested), "scope", "tenant")
	// A principal with rights on one directory must not be able to prevent all feeds above it.
	case holder != "" && feed.Depth(held) >= feed.MaxNested:
		return refusal.New("feeds_nested", "limit", strconv.Itoa(feed.MaxNested-1), "scope", "principal")
	case ofTenant > feed.MaxTenantBytes:
		return refusal.New("feeds_too_large", "limit", refusal.Decimal(feed.MaxTenantBytes), "scope", "tenant")
	case holder != "" && ofHolder > share:
		return refusal.New("feeds_too_large", "limit", refusal.Decimal(share), "scope", "principal")
	}
	return nil
}

// removeFeed ends a feed immediately, with the subscriptions that checkUnsubscribed has ignored. Expire removes
// its changes.
func (c *State) removeFeed(e core.Entry, f *Feed) {
	for _, row := range c.subscriptions(f.Tenant + "\x00") {
		if row.Position.GetFeed() == f.Row.Id {
			table.Subscriptions.Delete(c, nameOf(f.Tenant, row))
		}
	}
	f.Gone = true
	c.Remove(f.Key())
	c.ChangeFeeds = slices.DeleteFunc(c.ChangeFeeds, func(other *Feed) bool { return other == f })
	delete(c.feedsOf[f.Tenant], f.Row.Prefix)
	if len(c.feedsOf[f.Tenant]) == 0 {
		delete(c.feedsOf, f.Tenant)
	}
	if f.Row.Trimmed < f.Row.Last {
		table.RemovedFeeds.Put(c, table.Hex(f.Row.Id, 16),
			&messages.FeedRow{Id: f.Row.Id, Trimmed: f.Row.Trimmed, Last: f.Row.Last})
	}
	c.FeedsChangedAt = e.Index
	c.FeedsKnownSince = e.Index
}
