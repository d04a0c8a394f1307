package namespace

import (
	"tiercel/cluster/archive"
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/guard"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// putFound stores a record that the scan has found. It ignores the tenant's quota: the content is on disk already, and
// compaction would delete it otherwise.
func (c *State) putFound(e core.Entry, put *messages.PutFile) *messages.CommandResult {
	file := put.File
	if len(put.Extents) != 1 || put.Extents[0].ContentBytes() != file.SizeBytes {
		return refusal.BadField("extents")
	}
	x, key := put.Extents[0], FileKey(file.Tenant, file.Path)
	switch v := c.VolumeByID[x.GetVolume()]; {
	case v == nil || !v.Row.Recovered || v.Row.State != messages.VolumeState_SEALED || v.Row.Tier != file.Tier:
		return refusal.New("volume_unknown", "volume", refusal.Decimal(x.GetVolume()))
	case x.Generation == 0 || x.Generation > v.Row.Generation || !storage.ValidExtent(x, v.Row.Scheme()) ||
		x.RecordBytes <= v.Row.Scheme().MemberBytes(x.BodyBytes) ||
		x.RecordBytes > v.Row.SealedEnd || x.Offset > v.Row.SealedEnd-x.RecordBytes:
		return refusal.New("bad_extent", "extent", "0")
	case c.FileAt(key) != nil, c.hasFound(c.FileAt(FileKey(file.Tenant, put.GetFoundFor())), put),
		c.isVerified(c.liveExtent(put.FoundCopyOf)),
		!c.Since(model.Version02) && c.WasScanned(put.FoundCopyOf):
		return &messages.CommandResult{} // an earlier scan has stored it, or compaction has copied it
	}
	if put.FoundCopyOf != nil && c.Since(model.Version02) {
		if res := c.putFoundCopy(put.FoundCopyOf, x); res != nil {
			return res
		}
	}
	in := c.ArrivalOf(e, guard.Found, file, nil)
	in.Extents = put.Extents
	admitted, refused := c.AdmitFile(e, in)
	if refused != nil {
		return refused
	}
	res := c.ReplaceFile(e, admitted, file, nil, c.RowWith(e, file, put.Extents))
	t := c.TenantOf(file.Tenant).Row
	if t.Limited && t.UsedBytes > t.LimitBytes {
		t.UsedWhenLimitedBytes = max(t.UsedWhenLimitedBytes, t.UsedBytes)
	}
	if limit := t.FileLimit; limit != nil && t.Files > limit.Files {
		limit.FilesWhenSet = max(limit.FilesWhenSet, t.Files)
	}
	return res
}

// putFoundCopy handles a found record that compaction has copied from one without a verified copy. It returns nil if
// the record belongs under /lost+found.
func (c *State) putFoundCopy(original, found *messages.Extent) *messages.CommandResult {
	live, tier := c.liveExtent(original), c.VolumeByID[found.Volume].Row.Tier
	switch {
	case live == nil && c.WasAccountedFor(original):
		return &messages.CommandResult{} // its files were deleted, or have moved
	case live == nil, !c.isVerified(found), c.VolumeByID[live.Volume].Row.Tier != tier:
		return nil
	}
	// The catalog has lost the move, and the old volume was probably dropped. The files get the copy, and keep their
	// paths and versions. As for MoveRecord, the result's id is 1 if references are left.
	return c.moveReferences(storage.RecordAt(live), found, tier, false)
}

// hasFound reports whether a file, which may be nil, has a verified copy of a found record.
func (c *State) hasFound(row *messages.FileRow, found *messages.PutFile) bool {
	if row == nil {
		return false
	}
	extents := c.extentsFrom(row, archive.LostPart(found.File.Meta))
	return len(extents) > 0 && extents[0].RecordID() == found.Extents[0].RecordID() && c.isVerified(extents[0])
}

// liveExtent returns the whole extent of the original of a copy. It returns nil if original is nil or not live.
func (c *State) liveExtent(original *messages.Extent) *messages.Extent {
	if original == nil {
		return nil
	}
	key, _ := c.Seek(storage.RecordAt(original).Key(""))
	r, owner, ok := storage.ParseReference(key)
	if !ok {
		return nil
	}
	if x := c.describe(r, owner).Extent; x.RecordID() == original.RecordID() {
		return x
	}
	return nil
}

// isVerified reports whether an extent, which may be nil, can be read from verified members.
func (c *State) isVerified(x *messages.Extent) bool {
	if x == nil {
		return false
	}
	v := c.VolumeByID[x.Volume].Row
	return storage.ExtentState(v, x) == storage.ExtentOK && v.Tolerates((*messages.VolumeMember).GetVerified) >= 0
}
