package catalog

import (
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// checkQuota refuses to raise a tenant's usage above one of its limits.
func (c *Catalog) checkQuota(name string, more quota.Usage) *messages.CommandResult {
	switch t := c.tenants[name]; {
	case t == nil:
	case !quota.Fits(t.row, more.Bytes):
		return refuse("quota", "tenant", name, "limit_bytes", signed(t.row.LimitBytes),
			"used_bytes", signed(t.row.UsedBytes), "asked_bytes", signed(more.Bytes))
	case !quota.FitsFiles(t.row, more.Files):
		return refuse("file_limit", "tenant", name, "limit_files", signed(t.row.FileLimit.Files),
			"files", signed(t.row.Files))
	}
	return nil
}

// chargeFor returns what a new file will be charged.
func (c *Catalog) chargeFor(file *messages.FileAttributes) quota.Usage {
	bytes := quota.Charge(c.cluster, file.Tier, file.SizeBytes) + quota.ChargeMeta(file.Meta)
	return quota.Usage{Bytes: bytes, Files: 1}
}

// chargeForCopy returns what the result of copyOf will be charged, at most.
func (c *Catalog) chargeForCopy(row *messages.FileRow) quota.Usage {
	charge := c.charged(row)
	charge.Bytes += quota.ChargeMeta(row.Meta) - int64(row.ChargedMetaBytes)
	return charge
}

// chargeForMove returns by how much the move of source onto target, which may be nil, raises the usage.
func (c *Catalog) chargeForMove(move *messages.MoveFile, source, target *messages.FileRow) quota.Usage {
	tenant := move.Tenant
	if c.ruleFor(tenant, move.From) == nil && c.ruleFor(tenant, move.To) == nil {
		return quota.Usage{}.Minus(c.charged(target))
	}
	freed := c.freedBy(tenant, move.From, source).Plus(c.freedBy(tenant, move.To, target))
	more := c.chargeForCopy(source).Minus(freed)
	if c.ruleFor(tenant, move.From) != nil {
		more.Files++ // the delete marker
	}
	return more
}

// chargeMeta records in a row what its metadata counts.
func (c *Catalog) chargeMeta(row *messages.FileRow) {
	row.ChargedMetaBytes = uint64(quota.ChargeMeta(row.Meta))
}

// rechargeMeta charges a tenant for a change of a stored row's metadata, or refuses it. before is the ChargeMeta of the
// old metadata. Only the difference is charged, because a row that shares a charge pays for less (ChargeSharedMeta).
func (c *Catalog) rechargeMeta(tenant string, row *messages.FileRow, before int64) *messages.CommandResult {
	charged := int64(row.ChargedMetaBytes)
	more := max(quota.ChargeMeta(row.Meta)-before, -charged)
	if refused := c.checkQuota(tenant, quota.Usage{Bytes: more}); refused != nil {
		return refused
	}
	row.ChargedMetaBytes = uint64(charged + more)
	c.tenantOf(tenant).row.UsedBytes += more
	return nil
}
