package namespace

import (
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// CheckQuota refuses to raise a tenant's usage above one of its limits, or while the disks have no room for
// metadata.
func (c *State) CheckQuota(name string, more quota.Usage) *messages.CommandResult {
	if c.LimitedTenants[name] {
		more = c.withReserved(name, more)
	}
	switch t := c.TenantByName[name]; {
	// A change that lowers the number of rows passes, even if it adds bytes.
	case c.NoRoom && (more.Files > 0 || (more.Files == 0 && more.Bytes > 0)):
		return refusal.New("no_room")
	// A tenant without a row has no limit.
	case t == nil:
	case !quota.Fits(t.Row, more.Bytes):
		return refusal.New("quota", "tenant", name, "limit_bytes", refusal.Signed(t.Row.LimitBytes),
			"used_bytes", refusal.Signed(t.Row.UsedBytes), "asked_bytes", refusal.Signed(more.Bytes))
	case !quota.FitsFiles(t.Row, more.Files):
		return refusal.New("file_limit", "tenant", name, "limit_files", refusal.Signed(quota.MaxFiles(t.Row)),
			"files", refusal.Signed(t.Row.Files))
	}
	return nil
}

// withReserved adds to an increase what the tenant's unfinished activations were granted and have not used yet.
func (c *State) withReserved(tenant string, more quota.Usage) quota.Usage {
	table.Activations.Scan(c, tenant+"\x00", "", func(_ string, a *messages.ActivationRow) bool {
		// The passes before COPY only add up what is needed. The quota is granted after them.
		// Repeats is set for the retry of a finished publish, which stores no files and is granted nothing.
		granted := a.Pass >= messages.ActivationRow_COPY && a.Repeats == ""
		if granted && more.Bytes > 0 {
			more.Bytes += max(a.NeededBytes, 0)
		}
		if granted && more.Files > 0 {
			more.Files += max(a.NeededFiles, 0)
		}
		return true
	})
	return more
}

// ChargeFor returns what a new file will be charged.
func (c *State) ChargeFor(file *messages.FileAttributes) quota.Usage {
	bytes := quota.Charge(c.ClusterRow, file.Tier, file.SizeBytes) + quota.ChargeMeta(file.Meta)
	return quota.Usage{Bytes: bytes, Files: 1}
}

// ChargeForCopy returns what the result of CopyOf will be charged, at most.
func (c *State) ChargeForCopy(row *messages.FileRow) quota.Usage {
	// CopyOf charges all of the metadata, even if the source pays for less because it shares a charge.
	charge := c.Charged(row)
	charge.Bytes += quota.ChargeMeta(row.Meta) - int64(row.ChargedMetaBytes)
	return charge
}

// ChargeForMove returns by how much the move of source onto target, which may be nil, raises the usage.
func (c *State) ChargeForMove(move *messages.MoveFile, source, target *messages.FileRow) quota.Usage {
	tenant := move.Tenant
	if c.RuleFor(tenant, move.From) == nil && c.RuleFor(tenant, move.To) == nil {
		// Without versioning the row only gets another key, and the target is freed.
		return quota.Usage{}.Minus(c.Charged(target))
	}
	freed := c.FreedBy(tenant, move.From, source).Plus(c.FreedBy(tenant, move.To, target))
	more := c.ChargeForCopy(source).Minus(freed)
	if c.RuleFor(tenant, move.From) != nil {
		more.Files++ // the delete marker
	}
	return more
}

// chargeMeta records in a row what its metadata counts.
func (c *State) chargeMeta(row *messages.FileRow) {
	row.ChargedMetaBytes = uint64(quota.ChargeMeta(row.Meta))
}

// RechargeMeta charges a tenant for a change of a stored row's metadata, or refuses it. before is the ChargeMeta of the
// old metadata. Only the difference is charged, because a row that shares a charge pays for less (ChargeSharedMeta).
func (c *State) RechargeMeta(tenant string, row *messages.FileRow, before int64) *messages.CommandResult {
	charged := int64(row.ChargedMetaBytes)
	// Smaller metadata frees at most what the row was charged.
	more := max(quota.ChargeMeta(row.Meta)-before, -charged)
	if refused := c.CheckQuota(tenant, quota.Usage{Bytes: more}); refused != nil {
		return refused
	}
	row.ChargedMetaBytes = uint64(charged + more)
	c.TenantOf(tenant).Row.UsedBytes += more
	return nil
}
