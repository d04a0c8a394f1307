package namespace

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// SetQuota limits a tenant, if the licence has quotas. Existing limits stay in force without that licence, and can be
// removed. A limit below the present usage removes nothing: only writes that raise the usage are refused.
func (c *State) SetQuota(e core.Entry, set *messages.SetQuota) *messages.CommandResult {
	name := set.GetTenant()
	if refused := c.checkLimit(name, "limit_bytes", set.GetLimitBytes()); refused != nil {
		return refused
	}
	row := c.TenantOf(name).Row
	row.Limited = true
	row.LimitBytes = set.LimitBytes
	// This records how far the usage may legitimately be above the new limit.
	row.UsedWhenLimitedBytes = row.UsedBytes
	c.LimitedTenants[name] = true
	c.RecordEvent(e, messages.EventRow_QUOTA_SET, &core.Event{Subject: name, Number: uint64(set.LimitBytes)})
	return &messages.CommandResult{}
}

// checkLimit refuses a limit that cannot be set.
func (c *State) checkLimit(tenant, field string, limit int64) *messages.CommandResult {
	switch {
	case model.CheckTenant(tenant) != nil:
		return refusal.New("bad_tenant")
	case limit < 0:
		return refusal.BadField(field)
	case !c.LimitedTenants[tenant] && len(c.LimitedTenants) >= core.MaxLimitedTenants:
		return refusal.New("quotas_full", "tenants", strconv.Itoa(len(c.LimitedTenants)))
	}
	if d := c.Grant().Deny(license.Quotas); d != nil {
		return c.Unlicensed(d)
	}
	return nil
}

// SetFileLimit is SetQuota and RemoveQuota for the number of a tenant's files.
func (c *State) SetFileLimit(e core.Entry, set *messages.SetFileLimit) *messages.CommandResult {
	name := set.GetTenant()
	if !set.GetRemove() {
		if refused := c.checkLimit(name, "limit_files", set.GetFiles()); refused != nil {
			return refused
		}
		row := c.TenantOf(name).Row
		row.FileLimit = &messages.FileLimit{Files: set.Files, FilesWhenSet: row.Files}
		c.LimitedTenants[name] = true
		c.RecordEvent(e, messages.EventRow_FILE_LIMIT_SET, &core.Event{Subject: name, Number: uint64(set.Files)})
	} else if c.LimitedTenants[name] && c.TenantByName[name].Row.FileLimit != nil {
		t := c.TenantOf(name)
		t.Row.FileLimit = nil
		c.limitRemoved(e, t, messages.EventRow_FILE_LIMIT_REMOVED)
	}
	return &messages.CommandResult{}
}

// limitRemoved completes the removal of one of a tenant's limits.
func (c *State) limitRemoved(e core.Entry, t *Tenant, kind messages.EventRow_Kind) {
	if !t.Row.Limited && t.Row.FileLimit == nil {
		delete(c.LimitedTenants, t.Name)
	}
	c.forgetEmpty(t)
	c.RecordEvent(e, kind, &core.Event{Subject: t.Name})
}

// RemoveQuota removes the limit on a tenant's bytes, if it has one.
func (c *State) RemoveQuota(e core.Entry, remove *messages.RemoveQuota) *messages.CommandResult {
	name := remove.GetTenant()
	if model.CheckTenant(name) != nil {
		return refusal.New("bad_tenant")
	}
	if c.LimitedTenants[name] && c.TenantByName[name].Row.Limited {
		t := c.TenantOf(name)
		t.Row.Limited = false
		t.Row.LimitBytes = 0
		t.Row.UsedWhenLimitedBytes = 0
		c.limitRemoved(e, t, messages.EventRow_QUOTA_REMOVED)
	}
	return &messages.CommandResult{}
}

// forgetEmpty removes the row of a tenant without files, limit and idempotency keys.
func (c *State) forgetEmpty(t *Tenant) {
	// The first test only saves the comparison. Gone keeps the cached row from being written back.
	if t.Row.Files == 0 && proto.Equal(t.Row, &messages.TenantRow{}) {
		t.Gone = true
		delete(c.TenantByName, t.Name)
		c.Remove(t.Key())
	}
}

// Limited returns the names of the tenants with a limit, sorted.
func (c *State) Limited() []string { return slices.Sorted(maps.Keys(c.LimitedTenants)) }

// Raises returns a tenant's row, or nil, and by how many bytes a write would raise the tenant's usage. The number may
// be negative. It assumes that the replaced file is freed; if versioning keeps it, the commit may still be refused.
func (c *State) Raises(tenant, path string, fileTier uint32, size uint64) (row *messages.TenantRow, more int64) {
	row, _ = c.Tenant(tenant)
	current := c.FileAt(FileKey(tenant, path))
	// While versioning is suspended, FreedBy may be the charge of an old null version instead of the current file.
	freed := max(c.Charged(current).Bytes, c.FreedBy(tenant, path, current).Bytes)
	return row, quota.Charge(c.ClusterRow, fileTier, size) - freed
}

// Tenants returns up to most tenants after a name, in order, with their rows. next is the last of them, to pass as
// after, or "" at the end. limitedOnly leaves out tenants without a limit. It must be called between batches.
func (c *State) Tenants(after string, most int, limitedOnly bool) (tenants []*messages.NamedTenant, next string) {
	names := []string(nil)
	if limitedOnly {
		for _, name := range c.Limited() {
			if name > after && len(names) <= most {
				names = append(names, name)
			}
		}
	} else {
		c.AscendFrom(table.PrefixTenant+after, func(key, _ string) bool {
			name, ok := strings.CutPrefix(key, table.PrefixTenant)
			if ok && name > after && name != model.SystemTenant {
				names = append(names, name)
			}
			return ok && len(names) <= most
		})
	}
	// One more name than requested was collected, to learn whether the list continues.
	if len(names) > most {
		next = names[most-1]
		names = names[:most]
	}
	for _, name := range names {
		tenants = append(tenants, &messages.NamedTenant{Name: name, Row: proto.CloneOf(c.TenantByName[name].Row)})
	}
	return tenants, next
}
