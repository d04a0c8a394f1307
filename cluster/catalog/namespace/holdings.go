package namespace

import (
	"cmp"
	"strings"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// The principal that creates a row of a Resource holds it until it is removed. The holder of a staging area or of a
// multipart upload also holds its pending content. Both facts are derived from changes of rows, so a rule only has to
// call CheckHolding or CheckPending (docs/resources.md).

// Resource is a table whose rows are limited for each principal. Its keys begin with the tenant.
type Resource struct {
	Prefix, Name            string
	PerPrincipal, PerTenant int64
	reason                  refusal.Reason
}

// Resources lists these tables.
var Resources = []Resource{
	{table.Stagings.Prefix, "staging areas", 1_000, model.MaxStagings, "held_uploads"},
	{table.Multiparts.Prefix, "multipart uploads", 100_000, 1_000_000, "held_uploads"},
	{table.XetEntries.Prefix, "Xet index entries", 25_000, model.MaxXetEntries, "held_rows"},
	{table.Buckets.Prefix, "buckets", 10_000, 100_000, "held_rows"},
	{table.VersioningRules.Prefix, "versioning rules", 750, core.MaxRulesPerTenant, "held_rows"},
	{table.LifecycleRules.Prefix, "lifecycle rules", 750, model.MaxLifecycleRules, "held_rows"},
	{table.Feeds.Prefix, "feeds", feed.MaxPerTenant * 3 / 4, feed.MaxPerTenant, "held_rows"},
	{table.Subscriptions.Prefix, "subscriptions of webhooks", feed.MaxSubscriptionsPerTenant * 3 / 4,
		feed.MaxSubscriptionsPerTenant, "held_rows"},
	{table.Activations.Prefix, "unfinished publishes", 6, core.MaxActivations, "held_briefly"},
	{table.PendingImages.Prefix, "images in the queue of their job", 8, 64, "held_briefly"},
	{table.Bindings.Prefix, "ids, names and tags of releases", 2_000_000, 20_000_000, "held_for_good"},
}

// resourceOf has the Resources by the first byte of their keys.
var resourceOf = func() (all [256]*Resource) {
	for i, r := range Resources {
		all[r.Prefix[0]] = &Resources[i]
	}
	return all
}()

// The resources that are not rows of one table.
const pendingBytes, pendingFiles = "bytes", "files"

// HoldingKey returns the key of the amount that a principal holds; without one, that all of a tenant hold.
func HoldingKey(tenant, resource, principal string) string {
	return table.PrefixHolding + tenant + "\x00" + resource + "\x00" + principal
}

// tombstonesAt is the length of the prefix that the keys of a link's tombstones share: the table, the id and "d".
const tombstonesAt = len(table.PrefixLinked) + 16 + 1

// Holding returns the amount at a HoldingKey.
func (c *State) Holding(key string) int64 {
	value, _ := c.Value(key)
	amount, _ := table.ParseHex(value, 16)
	return int64(amount)
}

// Holder returns the principal that holds the row at a key, or "".
func (c *State) Holder(key string) string {
	principal, _ := c.Value(table.PrefixHolder + key)
	return principal
}

// SetHolder records who holds something that is not in Resources, such as a link. With "", nobody does.
func (c *State) SetHolder(key, principal string) {
	if principal == "" {
		c.Remove(table.PrefixHolder + key)
	} else {
		c.Set(table.PrefixHolder+key, principal)
	}
}

// CheckShare rejects a command after which its principal would hold more than 3/4 of a tenant's limit. It is for
// things so few that the caller can count them by their holders.
func (c *State) CheckShare(what string, held, perTenant int) *messages.CommandResult {
	if limit := perTenant * 3 / 4; c.Principal != "" && held > limit {
		return refusal.New("held_rows", "scope", "principal", "limit", refusal.Signed(int64(limit)), "what", what)
	}
	return nil
}

// HoldingsOf calls add with each HoldingKey to which a row adds an amount.
func (c *State) HoldingsOf(key, value string, add func(holding string, amount int64)) {
	var tenant, holder string
	var pending quota.Usage
	switch r := resourceOf[key[0]]; {
	case value == "":
	case r != nil:
		// A row that was created without a principal, as by a restore, counts against no limit.
		if holder = c.Holder(key); holder == "" {
			return
		}
		tenant, _, _ = strings.Cut(key[len(r.Prefix):], "\x00")
		add(HoldingKey(tenant, r.Prefix, holder), 1)
		add(HoldingKey(tenant, r.Prefix, ""), 1)
		if row := new(messages.MultipartRow); r.Prefix == table.PrefixMultipart && c.Decode(key, value, row) {
			pending = quota.ChargeMultipart(row)
		}
	case strings.HasPrefix(key, table.PrefixFile):
		var path string
		tenant, path = SplitFileKey(key[len(table.PrefixFile):])
		if holder = c.stagingHolder(tenant, path); holder != "" {
			pending = quota.Charged(c.DecodeFile(key, value))
		}
	// A link's tombstones are counted under their key prefix, without a tenant or a principal.
	case strings.HasPrefix(key, table.PrefixLinked) && len(key) > tombstonesAt && key[tombstonesAt-1] == 'd':
		add(HoldingKey("", key[:tombstonesAt], ""), 1)
	}
	// pending is set only for a multipart upload or a staged file that has a holder.
	if pending.Files > 0 {
		add(HoldingKey(tenant, pendingBytes, holder), pending.Bytes)
		add(HoldingKey(tenant, pendingFiles, holder), pending.Files)
	}
}

func (c *State) stagingHolder(tenant, path string) string {
	if area := model.StagingOf(path); area != "" {
		return c.Holder(table.Stagings.Prefix + StagingName(tenant, area))
	}
	return ""
}

// TrackHoldings updates the holder of a row, and the amounts, after the row has changed.
func (c *State) TrackHoldings(key, before, after string) {
	limited := resourceOf[key[0]] != nil
	switch {
	case limited && before == "" && after != "" && c.Principal != "":
		c.Set(table.PrefixHolder+key, c.Principal)
	case limited && before != "" && after != "" && !strings.HasPrefix(key, table.PrefixMultipart):
		return // no amount depends on its value
	}
	// Add before subtracting, because addHolding cuts a sum off at 0. Both calls need the holder, so it is removed
	// last.
	c.HoldingsOf(key, after, c.addHolding)
	c.HoldingsOf(key, before, func(holding string, amount int64) { c.addHolding(holding, -amount) })
	if limited && after == "" {
		c.Remove(table.PrefixHolder + key)
	}
}

func (c *State) addHolding(key string, amount int64) {
	if sum := c.Holding(key) + amount; sum > 0 {
		c.Set(key, table.Hex(uint64(sum), 16))
	} else {
		c.Remove(key)
	}
}

// CheckHolding rejects more rows in a table of Resources if the command's principal, or all principals of its tenant,
// would hold too many.
func (c *State) CheckHolding(tenant, prefix string, more int) *messages.CommandResult {
	return c.CheckHoldingOf(c.Principal, tenant, prefix, more)
}

// CheckHoldingOf is CheckHolding for any principal.
func (c *State) CheckHoldingOf(principal, tenant, prefix string, more int) *messages.CommandResult {
	exceeds := func(holder string, limit int64) bool {
		return c.Holding(HoldingKey(tenant, prefix, holder))+int64(more) > limit
	}
	switch r := resourceOf[prefix[0]]; {
	// A command without a principal is not limited, and neither is one that adds no row.
	case principal == "" || more <= 0:
	case exceeds(principal, r.PerPrincipal):
		return refusal.New(r.reason, "scope", "principal", "limit", refusal.Signed(r.PerPrincipal), "what", r.Name)
	case exceeds("", r.PerTenant):
		return refusal.New(r.reason, "scope", "tenant", "limit", refusal.Signed(r.PerTenant), "what", r.Name)
	}
	return nil
}

// CheckPending is CheckQuota for content in a staging area or an upload, whose holder may be "".
func (c *State) CheckPending(tenant, holder string, more quota.Usage) *messages.CommandResult {
	if refused := c.CheckQuota(tenant, more); refused != nil || holder == "" || !c.LimitedTenants[tenant] {
		return refused
	}
	check := func(unit string, more, limit int64) *messages.CommandResult {
		if more > 0 && c.Holding(HoldingKey(tenant, unit, holder))+more > limit {
			return refusal.New("pending_full", "limit", refusal.Signed(limit), "unit", unit)
		}
		return nil
	}
	most := quota.MaxPending(c.TenantByName[tenant].Row)
	tooManyBytes := check(pendingBytes, more.Bytes, most.Bytes)
	tooManyFiles := check(pendingFiles, more.Files, most.Files)
	return cmp.Or(tooManyBytes, tooManyFiles)
}
