package namespace

import (
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// Tenant returns a copy of a tenant's row. A tenant without files and without a limit may have none.
func (c *State) Tenant(name string) (*messages.TenantRow, bool) {
	t := c.TenantByName[name]
	if t == nil {
		return nil, false
	}
	return proto.CloneOf(t.Row), true
}

// Totals returns the sum over all tenants except the system's own. used_bytes is the size of the files, not what they
// count for quotas.
func (c *State) Totals() *messages.TenantRow {
	sum := &messages.TenantRow{}
	for name, t := range c.TenantByName { // a sum: the order does not matter
		if name == model.SystemTenant {
			continue
		}
		sum.Files += t.Row.Files
		sum.IdempotencyKeys += t.Row.IdempotencyKeys
	}
	for _, u := range c.ByTier {
		sum.UsedBytes += u.Bytes
	}
	return sum
}

// Tenant is a cached tenant row. It exists while the tenant has a file, a limit or an idempotency key.
type Tenant struct {
	table.Marks
	Name string
	Row  *messages.TenantRow

	stampedAt uint64 // index of the entry that got its newest stamp; not part of the state
}

func (t *Tenant) Key() string                   { return tenantKey(t.Name) }
func (t *Tenant) Encoded(c *table.State) string { return c.Encode(t.Row) }

// TenantOf returns the tenant for a change to its row.
func (c *State) TenantOf(name string) *Tenant {
	t := c.TenantByName[name]
	if t == nil {
		t = &Tenant{Name: name, Row: &messages.TenantRow{}}
		c.TenantByName[name] = t
	}
	c.Touch(t)
	return t
}

// Charge updates a tenant's usage when row replaces old. Either may be nil.
func (c *State) Charge(name string, row, old *messages.FileRow) {
	cached := c.TenantOf(name)
	t := cached.Row
	// quota.Charged omits a charge that rows share. countShares returns its bytes when the last of them is removed.
	t.UsedBytes += quota.Charged(row).Bytes - quota.Charged(old).Bytes - c.countShares(row, old)
	if row != nil {
		t.Files++
		c.UseOf(name).add(row.Tier, 1, int64(row.SizeBytes))
	}
	if old != nil {
		t.Files--
		c.UseOf(name).add(old.Tier, -1, -int64(old.SizeBytes))
	}
	if t.Files < 0 || t.UsedBytes < 0 {
		c.Halt(model.CodeCorrupt, "tenant %q would have %d files with %d bytes", name, t.Files, t.UsedBytes)
	}
	c.forgetEmpty(cached)
}

// AddUsage changes a tenant's usage for rows that are not files.
func (c *State) AddUsage(name string, more quota.Usage) {
	t := c.TenantOf(name).Row
	t.UsedBytes += more.Bytes
	t.Files += more.Files
	// This adds nothing. It checks the sums, and removes the tenant's row if that is empty now.
	c.Charge(name, nil, nil)
}
