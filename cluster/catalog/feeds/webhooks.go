package feeds

import (
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/principals"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// ChangeWebhooks changes the targets of webhooks or their subscriptions (decision 122).
func (c *State) ChangeWebhooks(e core.Entry, m *messages.ChangeWebhooks) *messages.CommandResult {
	if !c.Since(model.Version02) || feed.CheckWebhooks(m) != nil {
		return refusal.BadField("webhooks")
	}
	switch action := m.Action.(type) {
	case *messages.ChangeWebhooks_Set:
		return c.setWebhook(e, action.Set)
	case *messages.ChangeWebhooks_Remove:
		return c.removeWebhook(e, action.Remove)
	case *messages.ChangeWebhooks_Notifications:
		return c.setNotifications(e, action.Notifications)
	default:
		return c.ackWebhooks(e, m.GetAck())
	}
}

// subscriptionName returns the name of a row. The bucket is empty for a target's own subscription.
func subscriptionName(tenant, bucket, target string) string {
	return tenant + "\x00" + bucket + "/" + target
}

// endingName returns the name of a subscription whose bucket has been deleted. It has the id, so that a new bucket with
// the same name can select the same target with its own rules and position.
func endingName(tenant, bucket, target string, id uint64) string {
	return subscriptionName(tenant, bucket, target) + "/" + table.Hex(id, 16)
}

// nameOf returns the name under which a subscription is stored.
func nameOf(tenant string, row *messages.SubscriptionRow) string {
	if isEnding(row) {
		return endingName(tenant, row.Bucket, row.Target, row.Id)
	}
	return subscriptionName(tenant, row.Bucket, row.Target)
}

func isEnding(row *messages.SubscriptionRow) bool { return row.EndsAfter != 0 }

func targetKey(tenant, name string) string {
	return access.RowKey(&messages.AccessRow{Tenant: tenant, Name: name, Kind: &messages.AccessRow_Webhook{}})
}

// target returns the row of a webhook, or nil.
func (c *State) target(tenant, name string) *messages.AccessRow {
	return table.Access.Get(c, targetKey(tenant, name))
}

// subscriptions returns the rows whose names have a prefix.
func (c *State) subscriptions(prefix string) (rows []*messages.SubscriptionRow) {
	table.Subscriptions.Scan(c, prefix, "", func(_ string, row *messages.SubscriptionRow) bool {
		rows = append(rows, row)
		return true
	})
	return rows
}

// countRows returns the number of rows whose keys have a prefix.
func (c *State) countRows(prefix string) (n int) {
	c.Ascend(prefix, func(_, _ string) bool {
		n++
		return true
	})
	return n
}

func (c *State) setWebhook(e core.Entry, set *messages.SetWebhook) *messages.CommandResult {
	tenant := set.Target.Tenant
	created := set.Target.Version == 0
	if created && c.countRows(table.Access.Prefix+targetKey(tenant, "")) >= feed.MaxWebhooksPerTenant {
		return webhooksFull("webhooks", "tenant", feed.MaxWebhooksPerTenant)
	}
	name := subscriptionName(tenant, "", set.Target.Name)
	old := table.Subscriptions.Get(c, name)
	moves := set.Prefix != old.GetPrefix()
	if moves && set.Prefix != "" {
		more := 1
		if old != nil {
			more = 0
		}
		if refused := c.checkSubscriptions(tenant, set.Prefix, more); refused != nil {
			return refused
		}
	}
	// This is the last step that can be refused, and the first that changes a row.
	res := principals.Of(c.Core()).Change(e, &messages.ChangeAccess{Put: []*messages.AccessRow{set.Target}})
	if res.Code != "" {
		return res
	}
	switch {
	case moves && set.Prefix == "":
		table.Subscriptions.Delete(c, name)
	case moves:
		c.subscribe(e, tenant, &messages.SubscriptionRow{Target: set.Target.Name, Prefix: set.Prefix}, 0)
	}
	return &messages.CommandResult{Version: e.Index, Created: created}
}

func (c *State) removeWebhook(e core.Entry, m *messages.RemoveWebhook) *messages.CommandResult {
	target := c.target(m.Tenant, m.Name)
	if target == nil {
		return refusal.New("no_webhook", "name", m.Name)
	}
	res := principals.Of(c.Core()).Change(e, &messages.ChangeAccess{Delete: []*messages.AccessRow{target}})
	if res.Code != "" {
		return res
	}
	// The owner of a bucket must not be able to keep an admin from ending an export.
	for _, row := range c.subscriptions(m.Tenant + "\x00") {
		if row.Target == m.Name {
			table.Subscriptions.Delete(c, nameOf(m.Tenant, row))
		}
	}
	return res
}

func (c *State) setNotifications(e core.Entry, set *messages.SetNotifications) *messages.CommandResult {
	if table.Buckets.Get(c, set.Tenant+"\x00"+set.Bucket) == nil {
		return refusal.New(model.ReasonNoBucket)
	}
	for _, t := range set.Targets {
		if c.target(set.Tenant, t.Target) == nil {
			return refusal.New("no_webhook", "name", t.Target)
		}
	}
	prefix := "/" + set.Bucket + "/"
	old := slices.DeleteFunc(c.subscriptions(subscriptionName(set.Tenant, set.Bucket, "")), isEnding)
	if len(set.Targets) > 0 {
		if refused := c.checkSubscriptions(set.Tenant, prefix, len(set.Targets)-len(old)); refused != nil {
			return refused
		}
	}
	for _, row := range old {
		if !slices.ContainsFunc(set.Targets, func(t *messages.BucketTarget) bool { return t.Target == row.Target }) {
			table.Subscriptions.Delete(c, subscriptionName(set.Tenant, set.Bucket, row.Target))
		}
	}
	for i, t := range set.Targets {
		name := subscriptionName(set.Tenant, set.Bucket, t.Target)
		if row := table.Subscriptions.Get(c, name); row != nil {
			if !slices.EqualFunc(row.Rules, t.Rules, table.SameRow) {
				row.RulesVersion = e.Index
			}
			row.Rules = t.Rules
			table.Subscriptions.Put(c, name, row)
			continue
		}
		row := &messages.SubscriptionRow{Target: t.Target, Bucket: set.Bucket, Prefix: prefix, Rules: t.Rules}
		c.subscribe(e, set.Tenant, row, i)
	}
	return &messages.CommandResult{Version: e.Index}
}

// EndNotifications ends the subscriptions of a bucket that is being deleted. Clients delete a bucket right after its
// last objects, so each subscription stays until it has delivered the changes so far.
func (c *State) EndNotifications(tenant, bucket string) {
	for _, row := range slices.DeleteFunc(c.subscriptions(subscriptionName(tenant, bucket, "")), isEnding) {
		table.Subscriptions.Delete(c, nameOf(tenant, row))
		if last := c.feedOf(tenant, row).GetLast(); row.Position.Number < last {
			row.EndsAfter = last
			table.Subscriptions.Put(c, nameOf(tenant, row), row)
		}
	}
}

func webhooksFull(what, scope string, limit int) *messages.CommandResult {
	return refusal.New("webhooks_full", "what", what, "scope", scope, "limit", strconv.Itoa(limit))
}

// checkSubscriptions rejects more subscriptions, or the feed that their prefix needs, if they would exceed a limit.
func (c *State) checkSubscriptions(tenant, prefix string, more int) *messages.CommandResult {
	const what = "subscriptions of webhooks"
	switch {
	case more <= 0:
	case c.NoRoom:
		return refusal.New("no_room")
	case c.countRows(table.Subscriptions.Prefix+tenant+"\x00")+more > feed.MaxSubscriptionsPerTenant:
		return webhooksFull(what, "tenant", feed.MaxSubscriptionsPerTenant)
	case c.countRows(table.Subscriptions.Prefix)+more > feed.MaxSubscriptionsPerCluster:
		return webhooksFull(what, "cluster", feed.MaxSubscriptionsPerCluster)
	}
	refused := c.CheckHolding(tenant, table.Subscriptions.Prefix, more)
	if refused != nil || c.hasFeed(tenant, prefix) {
		return refused
	}
	return c.checkRoom(&messages.SetFeed{Tenant: tenant, Prefix: prefix}, feed.DefaultBytes)
}

// subscribe stores a new subscription, which checkSubscriptions has allowed. nth tells those of one entry apart.
func (c *State) subscribe(e core.Entry, tenant string, row *messages.SubscriptionRow, nth int) {
	if !c.hasFeed(tenant, row.Prefix) {
		c.SetFeed(e, &messages.SetFeed{Tenant: tenant, Prefix: row.Prefix})
	}
	for deepest := range c.feedsOver(tenant, row.Prefix) {
		row.Position = c.cursorAt(deepest.Row, deepest.Row.Last)
		break
	}
	row.Id = table.Scramble(e.UniqueID() + uint64(nth))
	table.Subscriptions.Put(c, subscriptionName(tenant, row.Bucket, row.Target), row)
}

// checkUnsubscribed rejects the removal of a feed that a subscription reads. That of a deleted bucket does not count,
// because its owner has no other way to end it while the receiver fails.
func (c *State) checkUnsubscribed(f *Feed) *messages.CommandResult {
	for _, row := range c.subscriptions(f.Tenant + "\x00") {
		switch {
		case row.Position.GetFeed() != f.Row.Id || isEnding(row):
		case row.Bucket != "":
			return refusal.New("feed_of_bucket", "bucket", row.Bucket)
		default:
			return refusal.New("feed_of_webhook", "name", row.Target)
		}
	}
	return nil
}

// VerifySubscriptions reports each subscription that lacks its target, its bucket or its place in a feed.
func (c *State) VerifySubscriptions(problem func(format string, args ...any)) {
	var names []string
	var rows []*messages.SubscriptionRow
	table.Subscriptions.Scan(c, "", "", func(name string, row *messages.SubscriptionRow) bool {
		names = append(names, name)
		rows = append(rows, row)
		return true
	})
	for i, row := range rows {
		name := names[i]
		tenant, _, _ := strings.Cut(name, "\x00")
		switch f := c.feedOf(tenant, row); {
		case name != nameOf(tenant, row):
			problem("subscription %q is stored under another name", name)
		case c.target(tenant, row.Target) == nil:
			problem("subscription %q has no target", name)
		case row.Bucket != "" && !isEnding(row) && table.Buckets.Get(c, tenant+"\x00"+row.Bucket) == nil:
			problem("subscription %q has no bucket", name)
		case f == nil:
			problem("subscription %q has no feed", name)
		case max(row.Position.Number, row.Sending) > f.Last:
			problem("subscription %q is beyond the end of its feed", name)
		}
	}
}
