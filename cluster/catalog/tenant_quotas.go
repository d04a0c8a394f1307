package catalog

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// setQuota limits a tenant, if the licence has quotas. Existing limits stay in force without that licence, and can be
// removed. A limit below the present usage removes nothing: only writes that raise the usage are refused.
func (c *Catalog) setQuota(e entry, set *messages.SetQuota) *messages.CommandResult {
	name := set.GetTenant()
	if refused := c.checkLimit(name, "limit_bytes", set.GetLimitBytes()); refused != nil {
		return refused
	}
	row := c.tenantOf(name).row
	row.Limited, row.LimitBytes, row.UsedWhenLimitedBytes = true, set.LimitBytes, row.UsedBytes
	c.limited[name] = true
	c.record(e, messages.EventRow_QUOTA_SET, &event{Subject: name, Number: uint64(set.LimitBytes)})
	return &messages.CommandResult{}
}

// checkLimit refuses a limit that cannot be set.
func (c *Catalog) checkLimit(tenant, field string, limit int64) *messages.CommandResult {
	switch {
	case model.CheckTenant(tenant) != nil:
		return refuse("bad_tenant")
	case limit < 0:
		return badField(field)
	case !c.limited[tenant] && len(c.limited) >= MaxLimitedTenants:
		return refuse("quotas_full", "tenants", strconv.Itoa(len(c.limited)))
	}
	if d := c.grant().Deny(license.Quotas); d != nil {
		return c.unlicensed(d)
	}
	return nil
}

// setFileLimit is setQuota and removeQuota for the number of a tenant's files.
func (c *Catalog) setFileLimit(e entry, set *messages.SetFileLimit) *messages.CommandResult {
	name := set.GetTenant()
	if !set.GetRemove() {
		if refused := c.checkLimit(name, "limit_files", set.GetFiles()); refused != nil {
			return refused
		}
		row := c.tenantOf(name).row
		row.FileLimit, c.limited[name] = &messages.FileLimit{Files: set.Files, FilesWhenSet: row.Files}, true
		c.record(e, messages.EventRow_FILE_LIMIT_SET, &event{Subject: name, Number: uint64(set.Files)})
	} else if c.limited[name] && c.tenants[name].row.FileLimit != nil {
		t := c.tenantOf(name)
		t.row.FileLimit = nil
		c.limitRemoved(e, t, messages.EventRow_FILE_LIMIT_REMOVED)
	}
	return &messages.CommandResult{}
}

// limitRemoved completes the removal of one of a tenant's limits.
func (c *Catalog) limitRemoved(e entry, t *tenant, kind messages.EventRow_Kind) {
	if !t.row.Limited && t.row.FileLimit == nil {
		delete(c.limited, t.name)
	}
	c.forgetEmpty(t)
	c.record(e, kind, &event{Subject: t.name})
}

// removeQuota removes the limit on a tenant's bytes, if it has one.
func (c *Catalog) removeQuota(e entry, remove *messages.RemoveQuota) *messages.CommandResult {
	name := remove.GetTenant()
	if model.CheckTenant(name) != nil {
		return refuse("bad_tenant")
	}
	if c.limited[name] && c.tenants[name].row.Limited {
		t := c.tenantOf(name)
		t.row.Limited, t.row.LimitBytes, t.row.UsedWhenLimitedBytes = false, 0, 0
		c.limitRemoved(e, t, messages.EventRow_QUOTA_REMOVED)
	}
	return &messages.CommandResult{}
}

// forgetEmpty removes the row of a tenant without files, limit and idempotency keys.
func (c *Catalog) forgetEmpty(t *tenant) {
	if t.row.Files == 0 && proto.Equal(t.row, &messages.TenantRow{}) {
		t.gone = true
		delete(c.tenants, t.name)
		c.remove(t.key())
	}
}

// Limited returns the names of the tenants with a limit, sorted.
func (c *Catalog) Limited() []string { return slices.Sorted(maps.Keys(c.limited)) }

// Raises returns a tenant's row, or nil, and by how many bytes a write would raise the tenant's usage. The number may
// be negative. It assumes that the replaced file is freed; if versioning keeps it, the commit may still be refused.
func (c *Catalog) Raises(tenant, path string, fileTier uint32, size uint64) (row *messages.TenantRow, more int64) {
	row, _ = c.Tenant(tenant)
	current := c.fileAt(fileKey(tenant, path))
	freed := max(c.charged(current).Bytes, c.freedBy(tenant, path, current).Bytes)
	return row, quota.Charge(c.cluster, fileTier, size) - freed
}

// StagedByLimited returns what the uploads of tenants with a limit have staged, by id.
func (c *Catalog) StagedByLimited() []*messages.StagedUpload {
	var staged []*messages.StagedUpload
	for id, u := range c.uploads {
		if c.limited[u.row.Tenant] {
			staged = append(staged, &messages.StagedUpload{
				Id: id, Tenant: u.row.Tenant, Bytes: quota.Charge(c.cluster, u.tier, u.row.SizeBytes),
			})
		}
	}
	slices.SortFunc(staged, func(a, b *messages.StagedUpload) int { return int(a.Id) - int(b.Id) })
	return staged
}

// HasSession reports whether there is a session with this id.
func (c *Catalog) HasSession(id uint64) bool { return c.sessions[id] != nil }

// HasUpload reports whether there is an upload with this id.
func (c *Catalog) HasUpload(id uint64) bool { return c.uploads[id] != nil }

// Tenants returns up to most tenants after a name, in order, with their rows. next is the last of them, to pass as
// after, or "" at the end. limitedOnly leaves out tenants without a limit.
func (c *Catalog) Tenants(after string, most int, limitedOnly bool) (tenants []*messages.NamedTenant, next string) {
	names := []string(nil)
	if limitedOnly {
		for _, name := range c.Limited() {
			if name > after && len(names) <= most {
				names = append(names, name)
			}
		}
	} else {
		c.flush()
		c.ix.Ascend(prefixTenant+after, func(key, _ string) bool {
			name, ok := strings.CutPrefix(key, prefixTenant)
			if ok && name > after && name != model.SystemTenant {
				names = append(names, name)
			}
			return ok && len(names) <= most
		})
	}
	if len(names) > most {
		names, next = names[:most], names[most-1]
	}
	for _, name := range names {
		tenants = append(tenants, &messages.NamedTenant{Name: name, Row: proto.CloneOf(c.tenants[name].row)})
	}
	return tenants, next
}
