package namespace

import (
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// PutFile stores a file whose content is durable, and replaces the present file at its path.
func (c *State) PutFile(e core.Entry, put *messages.PutFile) *messages.CommandResult {
	file := put.GetFile()
	if refused := c.CheckAttributes(e, file); refused != nil {
		return refused
	}
	// This precedes the conditions and the quota, which a repeat could fail because of its own first attempt.
	if known := c.Repeated(e, file); known != nil {
		return known
	}
	// FoundFor is set only by the scan after a recovery, for a record that is newer than the recovered catalog.
	if put.FoundFor != nil {
		return c.putFound(e, put)
	}
	old := c.FileAt(FileKey(file.Tenant, file.Path))
	if put.Shares != nil {
		return c.putShared(e, put, old)
	}
	if refused := c.CheckReplace(file, old, quota.Usage{}); refused != nil {
		return refused
	}
	held, refused := c.CheckNewExtents(put)
	if refused != nil {
		return refused
	}
	in := c.ArrivalOf(e, guard.Write, file, old)
	in.Extents = put.Extents
	admitted, refused := c.AdmitFile(e, in)
	if refused == nil {
		refused = CheckSize(file, held)
	}
	if refused != nil {
		return refused
	}
	return c.ReplaceFile(e, admitted, file, old, c.RowWith(e, file, put.Extents))
}

// CheckNewExtents checks the extents of a write and their keys, and returns the size of their content.
func (c *State) CheckNewExtents(put *messages.PutFile) (held uint64, refused *messages.CommandResult) {
	if held, refused = c.CheckExtents(put.Extents, put.File.Tier); refused != nil {
		return 0, refused
	}
	return held, c.CheckKeys(put.File, put.Extents)
}

// CheckSize rejects a file whose extents hold another number of bytes than it states.
func CheckSize(file *messages.FileAttributes, held uint64) *messages.CommandResult {
	if held == file.SizeBytes {
		return nil
	}
	return refusal.New("size_mismatch", "size_bytes", refusal.Decimal(file.SizeBytes), "held_bytes",
		refusal.Decimal(held))
}

// RowWith returns a NewRow with checked extents. The caller must store the row.
func (c *State) RowWith(e core.Entry, file *messages.FileAttributes, extents []*messages.Extent) *messages.FileRow {
	row := c.NewRow(e, file)
	if len(extents) <= core.MaxInlineExtents {
		row.Extents = extents
	} else {
		row.Manifest = e.Index
		row.ManifestExtents = uint64(len(extents))
		c.WriteManifest(e.Index, 0, extents)
	}
	return row
}

// putShared stores a copy that refers to the records of its source. A staged copy of a published file, or of a
// file in a private staging area, also shares its charge.
func (c *State) putShared(e core.Entry, put *messages.PutFile, old *messages.FileRow) *messages.CommandResult {
	file := put.File
	source := c.Version(file.Tenant, put.Shares.Path, put.Shares.VersionId)
	sharesCharge := SpaceOf(file.Path) == stagedBegin && put.Shares.Path != file.Path &&
		(source.GetSharedCharge() != 0 || model.InPrivateStaging(put.Shares.Path))
	// The content of a shared charge is paid for already, so the quota check leaves it out.
	var saved quota.Usage
	if sharesCharge {
		saved.Bytes = quota.Charge(c.ClusterRow, file.Tier, file.SizeBytes)
	}
	if refused := c.CheckReplace(file, old, saved); refused != nil {
		return refused
	}
	switch {
	case source == nil || source.DeleteMarker || source.Tier != file.Tier || source.SizeBytes != file.SizeBytes ||
		source.Crc32C != file.Crc32C:
		return refusal.New("source_changed", "current_version", refusal.Decimal(source.GetVersion()))
	case len(put.Extents) > 0:
		return refusal.BadField("extents")
	}
	in := c.ArrivalOf(e, guard.Copy, file, old)
	in.Extents = c.extentsFrom(source, 0)
	admitted, refused := c.AdmitFile(e, in)
	if refused != nil {
		return refused
	}
	row := c.NewRow(e, file)
	row.Extents = source.Extents
	row.Manifest = source.Manifest
	row.ManifestExtents = source.ManifestExtents
	row.Encryption = source.Encryption
	if sharesCharge {
		// The first such copy moves the source's charge into a shared row. That changes the source, which must be
		// stored.
		if c.ShareCharge(e, file.Tenant, source) {
			c.Amend(FileKey(file.Tenant, put.Shares.Path), source)
		}
		row.SharedCharge = source.SharedCharge
	}
	c.Share(row)
	return c.ReplaceFile(e, admitted, file, old, row)
}

// DeleteFile removes a file and releases its extents.
func (c *State) DeleteFile(e core.Entry, del *messages.DeleteFile) *messages.CommandResult {
	if refused := c.CheckName(del.GetTenant(), del.GetPath()); refused != nil {
		return refused
	}
	key := FileKey(del.Tenant, del.Path)
	old := c.FileAt(key)
	if refused := CheckConditions(del.Conditions, old); refused != nil {
		return refused
	}
	// RuleFor finds the versioning rule. With one, a delete only adds a marker. MarkMissing asks for a marker even if
	// there is no file, as S3 does. Object lock requires versioning, so the removal below never meets a locked file.
	if c.RuleFor(del.Tenant, del.Path) != nil && (old != nil || del.Conditions.GetMarkMissing()) {
		if old == nil { // a file can always be deleted, but other markers could be added without end
			if refused := c.CheckQuota(del.Tenant, quota.Usage{Files: 1}); refused != nil {
				return refused
			}
		}
		return c.MarkDeleted(e, del.Tenant, del.Path, old)
	}
	if old == nil {
		return refusal.New("no_file")
	}
	c.Remove(key)
	c.NoteRemoval(e, del.Tenant)
	c.ReleaseFile(old)
	c.Charge(del.Tenant, nil, old)
	return &messages.CommandResult{Version: c.VersionAt(e.Index), Tier: old.Tier}
}

// NoteRemoval records that a file was deleted or renamed. A node that replays lost writes restores a file at a free
// path only if there was no removal since, because it could otherwise undo a client's deletion.
func (c *State) NoteRemoval(e core.Entry, tenant string) {
	if tenant != model.SystemTenant {
		c.LastRemoval = e.Index
	}
}

// MoveFile changes the path of a file. It keeps its content, tier and time of writing, and gets a new version and date.
func (c *State) MoveFile(e core.Entry, move *messages.MoveFile) *messages.CommandResult {
	if refused := c.CheckName(move.GetTenant(), move.GetFrom()); refused != nil {
		return refused
	}
	if refused := c.CheckName(move.Tenant, move.To); refused != nil {
		return refused
	}
	if move.From == move.To {
		return refusal.New("same_path")
	}
	from := FileKey(move.Tenant, move.From)
	to := FileKey(move.Tenant, move.To)
	row := c.FileAt(from)
	if row == nil {
		return refusal.New("no_file")
	}
	old := c.FileAt(to)
	if old != nil && !move.Overwrite {
		return refusal.New("target_exists", "current_version", refusal.Decimal(old.Version))
	}
	if refused := c.CheckQuota(move.Tenant, c.ChargeForMove(move, row, old)); refused != nil {
		return refused
	}
	admitted, refused := c.AdmitFile(e, CopyArrival(guard.Move, move.Tenant, move.To, row))
	if refused != nil {
		return refused
	}
	return c.Relocate(e, admitted, move, row, old)
}

// Relocate carries out a checked move of row onto old, which may be nil.
func (c *State) Relocate(
	e core.Entry, a Admission, move *messages.MoveFile, row, old *messages.FileRow,
) *messages.CommandResult {
	// The old row may be removed before the new one is stored. Its records must stay live in between.
	c.moving = row.Extents
	defer func() { c.moving = nil }()
	if c.RuleFor(move.Tenant, move.From) != nil || c.RuleFor(move.Tenant, move.To) != nil {
		return c.moveVersioned(e, a, move, row, old)
	}
	// The origin identifies the version across renames, so that a running download can find it again. Renew clears it.
	origin := row.OriginAt(move.From)
	c.Renew(row, e.Index)
	row.Origin = origin
	c.Remove(FileKey(move.Tenant, move.From))
	c.NoteRemoval(e, move.Tenant)
	c.StoreVersion(a, row, old)
	if old != nil {
		c.ReleaseFile(old)
		c.Charge(move.Tenant, nil, old)
	}
	return FileResult(row, old)
}

// CheckReplace checks the conditions and the quota of a write that replaces old. freed is what the command frees by
// removing other files.
func (c *State) CheckReplace(
	file *messages.FileAttributes, old *messages.FileRow, freed quota.Usage,
) *messages.CommandResult {
	if refused := CheckConditions(file.Conditions, old); refused != nil {
		return refused
	}
	if refused := c.checkSource(file); refused != nil {
		return refused
	}
	if refused := c.Planner.CheckDueMove(file, old); refused != nil {
		return refused
	}
	if !c.Since(model.Version02) { // from then on, AdmitFile checks it
		if refused := c.CheckRequestedTier(file.Tenant, file.TierAsked); refused != nil {
			return refused
		}
	}
	if file.Lock != nil && file.LinkStamp == nil {
		if refused := c.CheckLock(file.Tenant, file.Path, file.Lock); refused != nil {
			return refused
		}
	}
	// New content in a staging area also counts against the limit of the area's holder. A write of the same content
	// leaves no old version, so it frees the charge of old even under versioning.
	more := c.ChargeFor(file).Minus(freed)
	switch {
	case !SameContent(file, old):
		more = more.Minus(c.FreedBy(file.Tenant, file.Path, old))
		return c.CheckPending(file.Tenant, c.stagingHolder(file.Tenant, file.Path), more)
	case file.LinkStamp == nil: // the metadata stays, and so does its charge
		more.Bytes += int64(old.ChargedMetaBytes) - quota.ChargeMeta(file.Meta)
	}
	return c.CheckQuota(file.Tenant, more.Minus(c.Charged(old)))
}

// NewRow returns a row with the file's attributes. The next call uses the same memory.
func (c *State) NewRow(e core.Entry, file *messages.FileAttributes) *messages.FileRow {
	row := c.file
	row.Reset()
	c.SetVersion(row, e.Index)
	row.AgesFromMs = c.Clock.RunningMs
	row.SetAttributes(file)
	// The two differ if quotas count copies. Otherwise ChargedBytes stays 0, which stands for the size.
	if charge := quota.Charge(c.ClusterRow, file.Tier, file.SizeBytes); charge != int64(file.SizeBytes) {
		row.ChargedBytes = uint64(charge)
	}
	c.chargeMeta(row)
	row.ModifiedUnixMs = file.ModifiedUnixMs
	if row.ModifiedUnixMs == 0 {
		row.ModifiedUnixMs = e.Cmd.ProposedUnixMs
	}
	return row
}

// ReplaceFile stores the row of a write, and releases what old referred to, unless versioning keeps it.
func (c *State) ReplaceFile(
	e core.Entry, a Admission, file *messages.FileAttributes, old, row *messages.FileRow,
) *messages.CommandResult {
	// A local change of tier keeps the link stamp and the metadata. A write from a link brings its own.
	if SameContent(file, old) && file.LinkStamp == nil {
		row.LinkStamp = old.LinkStamp
		// its tags may have changed while the content was copied
		row.Meta = old.Meta
		row.ChargedMetaBytes = old.ChargedMetaBytes
	}
	// The write only replaces the stored bytes, for example in another tier. To clients it stays the same version.
	if SameContent(file, old) {
		row.AgesFromMs = old.AgesFromMs
		row.ModifiedUnixMs = old.ModifiedUnixMs
		row.ReplayOf = old.ReplayOf
		row.FirstVersion = old.VersionID()
		row.Digests = old.Digests // so its ETags stay
		row.Origin = old.Origin
	}
	switch {
	// Without versioning, or for the same version, the row replaces old below. Otherwise AddVersion keeps old.
	case c.RuleFor(file.Tenant, file.Path) == nil:
	case SameContent(file, old):
		row.Versioned = old.Versioned
		row.StoredStamp = old.StoredStamp
		row.RestoredFrom = old.RestoredFrom
	default:
		res := c.AddVersion(e, a, old, row)
		c.remember(e, file, res)
		return res
	}
	if old != nil {
		c.ReleaseFile(old)
	}
	c.StoreVersion(a, row, old)
	c.Charge(file.Tenant, row, old)
	res := FileResult(row, old)
	c.remember(e, file, res)
	return res
}

// ReleaseFile makes garbage of the manifest of a row that is removed or replaced.
func (c *State) ReleaseFile(row *messages.FileRow) {
	if row.Manifest != 0 {
		c.DiscardManifest(row.Manifest)
	}
}

// CheckConditions checks the conditions of a command against the present file.
func CheckConditions(cond *messages.Conditions, old *messages.FileRow) *messages.CommandResult {
	if cond == nil {
		return nil
	}
	failed := (cond.MustNotExist && old != nil) ||
		(cond.MustExist && old == nil) ||
		(len(cond.Versions) > 0 && !old.MatchesAny(cond.Versions))
	if !failed {
		return nil
	}
	return refusal.New("precondition", "current_version", refusal.Decimal(old.GetVersion()))
}

// checkSource refuses a copy whose source was deleted or replaced since it was read. Otherwise the copy would bring old
// content back.
func (c *State) checkSource(file *messages.FileAttributes) *messages.CommandResult {
	cond := file.Conditions
	if cond.GetSource() == "" {
		return nil
	}
	now := c.FileAt(FileKey(file.Tenant, cond.Source)).GetVersion()
	if now == cond.SourceVersion {
		return nil
	}
	return refusal.New("source_changed", "current_version", refusal.Decimal(now))
}

// FileResult returns the result of a write.
func FileResult(row, old *messages.FileRow) *messages.CommandResult {
	return &messages.CommandResult{
		Version: row.Version, Created: old == nil, ModifiedUnixMs: row.ModifiedUnixMs, Tier: row.Tier,
		Versioned: row.Versioned, DeleteMarker: row.DeleteMarker,
	}
}

// RemovedAt returns a log index after which no file of a client was deleted or renamed.
func (c *State) RemovedAt() uint64 { return c.LastRemoval }

// Stat returns a copy of the row of a file.
func (c *State) Stat(tenant, path string) (*messages.FileRow, bool) {
	row := c.FileAt(FileKey(tenant, path))
	return row, row != nil
}

// FileAt returns the file row of a key, or nil.
func (c *State) FileAt(key string) *messages.FileRow {
	value, _ := c.Value(key)
	return c.DecodeFile(key, value)
}

// DecodeFile returns the file row with an encoding, or nil if that is empty.
func (c *State) DecodeFile(key, value string) *messages.FileRow {
	if value == "" {
		return nil
	}
	row := &messages.FileRow{}
	if !c.Decode(key, value, row) {
		return nil
	}
	return row
}

// RemoveFile deletes a current file. A versioned directory keeps it as an old version.
func (c *State) RemoveFile(e core.Entry, tenant, path string, row *messages.FileRow) {
	if c.RuleFor(tenant, path) != nil {
		c.MarkDeleted(e, tenant, path, row)
		return
	}
	c.NoteRemoval(e, tenant)
	c.DropRow(tenant, path, row)
}
