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

// putFound stores a record that the scan of a recovery has found. It ignores the tenant's quota: the content is on disk
// already, and compaction would delete it otherwise.
func (c *State) putFound(e core.Entry, put *messages.PutFile) *messages.CommandResult {
	file := put.File
	if len(put.Extents) != 1 || put.Extents[0].ContentBytes() != file.SizeBytes {
		return refusal.BadField("extents")
	}
	x := put.Extents[0]
	key := FileKey(file.Tenant, file.Path)
	switch v := c.VolumeByID[x.GetVolume()]; {
	// CheckExtents would reject a record of an earlier generation of the volume, which the scan also finds. So the
	// extent is checked here: it must have room for a header, and lie within a sealed volume that a recovery has
	// marked.
	case v == nil || !v.Row.Recovered || v.Row.State != messages.VolumeState_SEALED || v.Row.Tier != file.Tier:
		return refusal.New("volume_unknown", "volume", refusal.Decimal(x.GetVolume()))
	case x.Generation == 0 || x.Generation > v.Row.Generation || !storage.ValidExtent(x, v.Row.Scheme()) ||
		x.RecordBytes <= v.Row.Scheme().MemberBytes(x.BodyBytes) ||
		x.RecordBytes > v.Row.SealedEnd || x.Offset > v.Row.SealedEnd-x.RecordBytes:
		return refusal.New("bad_extent", "extent", "0")
	}
	// FoundFor is the path in the record's header. FoundCopyOf is set if compaction wrote the record, and names its
	// original. This comes first, because the file of FoundFor may have got the copy while other files still need it.
	if put.FoundCopyOf != nil && c.Since(model.Version02) {
		if res := c.putFoundCopy(put.FoundCopyOf, x); res != nil {
			return res
		}
	}
	if c.FileAt(key) != nil || c.hasFound(c.FileAt(FileKey(file.Tenant, put.GetFoundFor())), put) ||
		c.hasLive(put.FoundCopyOf) || c.WasScanned(put.FoundCopyOf) {
		return &messages.CommandResult{} // an earlier scan has stored it, or compaction has copied it
	}
	in := c.ArrivalOf(e, guard.Found, file, nil)
	in.Extents = put.Extents
	admitted, refused := c.AdmitFile(e, in)
	if refused != nil {
		return refused
	}
	res := c.ReplaceFile(e, admitted, file, nil, c.RowWith(e, file, put.Extents))
	t := c.TenantOf(file.Tenant).Row
	// Usage may exceed a limit only up to its value when the limit was set. Raise that value to keep this invariant.
	if t.Limited && t.UsedBytes > t.LimitBytes {
		t.UsedWhenLimitedBytes = max(t.UsedWhenLimitedBytes, t.UsedBytes)
	}
	if limit := t.FileLimit; limit != nil && t.Files > limit.Files {
		limit.FilesWhenSet = max(limit.FilesWhenSet, t.Files)
	}
	return res
}

// putFoundCopy handles a found record that compaction has copied from another. It returns nil unless the original was
// deleted, or needs the copy.
func (c *State) putFoundCopy(original, found *messages.Extent) *messages.CommandResult {
	live := c.liveAt(original)
	tier := c.VolumeByID[found.Volume].Row.Tier
	switch {
	case live == nil && !original.Indirect && c.WasKnown(original):
		// The record was live when it was copied, so its files were deleted since, or have moved again. That does not
		// follow for an indirect copy: the catalog may know its source, which may be gone.
		return &messages.CommandResult{}
	// No file refers to the original. Another record at its offset has another RecordID, which covers the header.
	case live == nil, live.RecordID() != original.RecordID():
		return nil
	// The files keep the original if it is known to be intact, or if the copy is not, or is in another tier.
	case c.isVerified(live), !c.isVerified(found), c.VolumeByID[live.Volume].Row.Tier != tier:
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
	// The record's part number is its position among the file's extents.
	extents := c.extentsFrom(row, archive.LostPart(found.File.Meta))
	return len(extents) > 0 && extents[0].RecordID() == found.Extents[0].RecordID() && c.isVerified(extents[0])
}

// hasLive reports whether the original of a copy, which may be nil, is live and verified.
func (c *State) hasLive(original *messages.Extent) bool {
	if original == nil {
		return false
	}
	x := c.liveAt(original)
	return x != nil && x.RecordID() == original.RecordID() && c.isVerified(x)
}

// liveAt returns the extent of the live record at the volume and offset of another, or nil.
func (c *State) liveAt(at *messages.Extent) *messages.Extent {
	key, _ := c.Seek(storage.RecordAt(at).Key(""))
	r, owner, ok := storage.ParseReference(key)
	if !ok {
		return nil
	}
	// The search may end at a later record. Reading that, too, keeps the work of an entry as in cluster version 30.
	if x := c.describe(r, owner).Extent; x.GetVolume() == at.Volume && x.GetOffset() == at.Offset {
		return x
	}
	return nil
}

// isVerified reports whether an extent is not lost, and its volume has enough verified members to read it.
func (c *State) isVerified(x *messages.Extent) bool {
	v := c.VolumeByID[x.Volume].Row
	return storage.ExtentState(v, x) == storage.ExtentOK && v.Tolerates((*messages.VolumeMember).GetVerified) >= 0
}
