package catalog

import (
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// tenant is a cached tenant row. It exists while the tenant has a file, a limit or an idempotency key.
type tenant struct {
	marks
	name string
	row  *messages.TenantRow
}

func (t *tenant) key() string               { return tenantKey(t.name) }
func (t *tenant) encoded(c *Catalog) string { return c.encode(t.row) }

// tenantOf returns the tenant for a change to its row.
func (c *Catalog) tenantOf(name string) *tenant {
	t := c.tenants[name]
	if t == nil {
		t = &tenant{name: name, row: &messages.TenantRow{}}
		c.tenants[name] = t
	}
	c.touch(t)
	return t
}

// putFile stores a file whose content is durable, and replaces the present file at its path.
func (c *Catalog) putFile(e entry, put *messages.PutFile) *messages.CommandResult {
	file := put.GetFile()
	if refused := c.checkAttributes(e, file); refused != nil {
		return refused
	}
	if known := c.repeated(e, file); known != nil {
		return known
	}
	if put.FoundFor != nil {
		return c.putFound(e, put)
	}
	key := fileKey(file.Tenant, file.Path)
	old := c.fileAt(key)
	if put.Shares != nil {
		return c.putShared(e, put, old)
	}
	if refused := c.checkReplace(file, old, quota.Usage{}); refused != nil {
		return refused
	}
	held, refused := c.checkExtents(put.Extents, file.Tier)
	if refused != nil {
		return refused
	}
	if held != file.SizeBytes {
		return refuse("size_mismatch", "size_bytes", decimal(file.SizeBytes), "held_bytes", decimal(held))
	}
	row := c.newRow(e, file)
	if len(put.Extents) <= MaxInlineExtents {
		row.Extents = put.Extents
	} else {
		row.Manifest, row.ManifestExtents = e.index, uint64(len(put.Extents))
		c.writeManifest(e.index, 0, put.Extents)
	}
	return c.replaceFile(e, file, key, old, row)
}

// putShared stores a copy that refers to the records of its source. A staged copy of a published file also shares
// its charge.
func (c *Catalog) putShared(e entry, put *messages.PutFile, old *messages.FileRow) *messages.CommandResult {
	file := put.File
	source := c.Version(file.Tenant, put.Shares.Path, put.Shares.VersionId)
	charge, saved := uint64(0), quota.Usage{}
	if model.InStaging(file.Path) && put.Shares.Path != file.Path && source.GetSharedCharge() != 0 {
		charge, saved.Bytes = source.SharedCharge, quota.Charge(c.cluster, file.Tier, file.SizeBytes)
	}
	if refused := c.checkReplace(file, old, saved); refused != nil {
		return refused
	}
	switch {
	case source == nil || source.DeleteMarker || source.Tier != file.Tier || source.SizeBytes != file.SizeBytes ||
		source.Crc32C != file.Crc32C:
		return refuse("source_changed", "current_version", decimal(source.GetVersion()))
	case len(put.Extents) > 0:
		return badField("extents")
	}
	row := c.newRow(e, file)
	row.Extents, row.Manifest, row.ManifestExtents = source.Extents, source.Manifest, source.ManifestExtents
	row.SharedCharge = charge
	c.share(row)
	return c.replaceFile(e, file, fileKey(file.Tenant, file.Path), old, row)
}

// deleteFile removes a file and releases its extents.
func (c *Catalog) deleteFile(e entry, del *messages.DeleteFile) *messages.CommandResult {
	if refused := c.checkName(del.GetTenant(), del.GetPath()); refused != nil {
		return refused
	}
	key := fileKey(del.Tenant, del.Path)
	old := c.fileAt(key)
	if refused := checkConditions(del.Conditions, old); refused != nil {
		return refused
	}
	if c.ruleFor(del.Tenant, del.Path) != nil && (old != nil || del.Conditions.GetMarkMissing()) {
		if old == nil { // a file can always be deleted, but other markers could be added without end
			if refused := c.checkQuota(del.Tenant, quota.Usage{Files: 1}); refused != nil {
				return refused
			}
		}
		return c.markDeleted(e, del.Tenant, del.Path, old)
	}
	if old == nil {
		return refuse("no_file")
	}
	c.remove(key)
	c.noteRemoval(e, del.Tenant)
	c.releaseFile(old)
	c.charge(del.Tenant, nil, old)
	return &messages.CommandResult{Version: e.index, Tier: old.Tier}
}

// noteRemoval records that a file was deleted or renamed.
func (c *Catalog) noteRemoval(e entry, tenant string) {
	if tenant != model.SystemTenant {
		c.removedAt = e.index
	}
}

// moveFile changes the path of a file. It keeps its content, tier and times, and gets a new version.
func (c *Catalog) moveFile(e entry, move *messages.MoveFile) *messages.CommandResult {
	if refused := c.checkName(move.GetTenant(), move.GetFrom()); refused != nil {
		return refused
	}
	if refused := c.checkName(move.Tenant, move.To); refused != nil {
		return refused
	}
	if move.From == move.To {
		return refuse("same_path")
	}
	from, to := fileKey(move.Tenant, move.From), fileKey(move.Tenant, move.To)
	row := c.fileAt(from)
	if row == nil {
		return refuse("no_file")
	}
	old := c.fileAt(to)
	if old != nil && !move.Overwrite {
		return refuse("target_exists", "current_version", decimal(old.Version))
	}
	if refused := c.checkQuota(move.Tenant, c.chargeForMove(move, row, old)); refused != nil {
		return refused
	}
	return c.relocate(e, move, row, old)
}

// relocate carries out a checked move of row onto old, which may be nil.
func (c *Catalog) relocate(e entry, move *messages.MoveFile, row, old *messages.FileRow) *messages.CommandResult {
	if c.ruleFor(move.Tenant, move.From) != nil || c.ruleFor(move.Tenant, move.To) != nil {
		return c.moveVersioned(e, move, row, old)
	}
	c.renew(row, e.index)
	c.remove(fileKey(move.Tenant, move.From))
	c.noteRemoval(e, move.Tenant)
	c.setRow(fileKey(move.Tenant, move.To), row)
	if old != nil {
		c.releaseFile(old)
		c.charge(move.Tenant, nil, old)
	}
	return fileResult(row, old)
}

// checkReplace checks the conditions and the quota of a write that replaces old. freed is what the command frees by
// removing other files.
func (c *Catalog) checkReplace(
	file *messages.FileAttributes, old *messages.FileRow, freed quota.Usage,
) *messages.CommandResult {
	if refused := checkConditions(file.Conditions, old); refused != nil {
		return refused
	}
	if refused := c.checkSource(file); refused != nil {
		return refused
	}
	if refused := c.checkDueMove(file, old); refused != nil {
		return refused
	}
	if refused := c.checkRequestedTier(file); refused != nil {
		return refused
	}
	if file.Lock != nil && file.LinkStamp == nil {
		if refused := c.checkLock(file.Tenant, file.Path, file.Lock); refused != nil {
			return refused
		}
	}
	more := c.chargeFor(file).Minus(freed)
	switch {
	case !sameContent(file, old):
		return c.checkQuota(file.Tenant, more.Minus(c.freedBy(file.Tenant, file.Path, old)))
	case file.LinkStamp == nil: // the metadata stays, and so does its charge
		more.Bytes += int64(old.ChargedMetaBytes) - quota.ChargeMeta(file.Meta)
	}
	return c.checkQuota(file.Tenant, more.Minus(c.charged(old)))
}

// newRow returns a row with the file's attributes. The next call uses the same memory.
func (c *Catalog) newRow(e entry, file *messages.FileAttributes) *messages.FileRow {
	row := &c.file
	row.Reset()
	row.Version, row.AgesFromMs = e.index, c.expiry.RunningMs
	row.SetAttributes(file)
	if charge := quota.Charge(c.cluster, file.Tier, file.SizeBytes); charge != int64(file.SizeBytes) {
		row.ChargedBytes = uint64(charge)
	}
	c.chargeMeta(row)
	row.ModifiedUnixMs = file.ModifiedUnixMs
	if row.ModifiedUnixMs == 0 {
		row.ModifiedUnixMs = e.cmd.ProposedUnixMs
	}
	return row
}

// replaceFile stores a checked row and releases what old referred to, unless versioning keeps it.
func (c *Catalog) replaceFile(
	e entry, file *messages.FileAttributes, key string, old, row *messages.FileRow,
) *messages.CommandResult {
	if sameContent(file, old) && file.LinkStamp == nil {
		row.LinkStamp = old.LinkStamp
		// its tags may have changed while the content was copied
		row.Meta, row.ChargedMetaBytes = old.Meta, old.ChargedMetaBytes
	}
	if sameContent(file, old) {
		row.AgesFromMs = old.AgesFromMs
	}
	switch {
	case c.ruleFor(file.Tenant, file.Path) == nil:
	case sameContent(file, old):
		row.FirstVersion, row.Versioned, row.StoredStamp = old.VersionID(), old.Versioned, old.StoredStamp
		row.RestoredFrom, row.Lock = old.RestoredFrom, c.keptLock(e, file, old)
	default:
		row.Lock = file.Lock
		res := c.addVersion(e, file.Tenant, file.Path, old, row)
		c.remember(e, file, res)
		return res
	}
	if old != nil {
		c.releaseFile(old)
	}
	return c.setFile(e, file, key, old, row)
}

// setFile stores a checked row without releasing what old referred to.
func (c *Catalog) setFile(
	e entry, file *messages.FileAttributes, key string, old, row *messages.FileRow,
) *messages.CommandResult {
	c.noteUpload(file, row)
	c.setRow(key, row)
	c.charge(file.Tenant, row, old)
	res := fileResult(row, old)
	c.remember(e, file, res)
	return res
}

// charge updates a tenant's usage when row replaces old. Either may be nil.
func (c *Catalog) charge(name string, row, old *messages.FileRow) {
	cached := c.tenantOf(name)
	t := cached.row
	t.UsedBytes += quota.Charged(row).Bytes - quota.Charged(old).Bytes - c.countShares(row, old)
	if row != nil {
		t.Files++
		c.useOf(name).add(row.Tier, 1, int64(row.SizeBytes))
	}
	if old != nil {
		t.Files--
		c.useOf(name).add(old.Tier, -1, -int64(old.SizeBytes))
	}
	if t.Files < 0 || t.UsedBytes < 0 {
		c.halt(model.CodeCorrupt, "tenant %q would have %d files with %d bytes", name, t.Files, t.UsedBytes)
	}
	c.forgetEmpty(cached)
}

// releaseFile makes garbage of the manifest of a row that is removed or replaced.
func (c *Catalog) releaseFile(row *messages.FileRow) {
	if row.Manifest != 0 {
		c.discard(row.Manifest)
	}
}

// checkConditions checks the conditions of a command against the present file.
func checkConditions(cond *messages.Conditions, old *messages.FileRow) *messages.CommandResult {
	if cond == nil {
		return nil
	}
	failed := cond.MustNotExist && old != nil ||
		cond.MustExist && old == nil ||
		len(cond.Versions) > 0 && (old == nil || !slices.Contains(cond.Versions, old.Version))
	if !failed {
		return nil
	}
	return refuse("precondition", "current_version", decimal(old.GetVersion()))
}

// checkSource refuses a copy whose source was deleted or replaced since it was read. Otherwise the copy would bring old
// content back.
func (c *Catalog) checkSource(file *messages.FileAttributes) *messages.CommandResult {
	cond := file.Conditions
	if cond.GetSource() == "" {
		return nil
	}
	now := c.fileAt(fileKey(file.Tenant, cond.Source)).GetVersion()
	if now == cond.SourceVersion {
		return nil
	}
	return refuse("source_changed", "current_version", decimal(now))
}

// fileResult returns the result of a write.
func fileResult(row, old *messages.FileRow) *messages.CommandResult {
	return &messages.CommandResult{
		Version: row.Version, Created: old == nil, ModifiedUnixMs: row.ModifiedUnixMs, Tier: row.Tier,
		Versioned: row.Versioned, DeleteMarker: row.DeleteMarker,
	}
}
