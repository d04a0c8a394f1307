package namespace

import (
	"tiercel/cluster/archive"
	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/storage"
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
	case c.FileAt(key) != nil, c.hasFound(c.FileAt(FileKey(file.Tenant, put.GetFoundFor())), put):
		return &messages.CommandResult{} // an earlier scan has stored it, or compaction has copied it
	}
	row := c.NewRow(e, file)
	row.Extents = put.Extents
	res := c.ReplaceFile(e, file, key, nil, row)
	t := c.TenantOf(file.Tenant).Row
	if t.Limited && t.UsedBytes > t.LimitBytes {
		t.UsedWhenLimitedBytes = max(t.UsedWhenLimitedBytes, t.UsedBytes)
	}
	if limit := t.FileLimit; limit != nil && t.Files > limit.Files {
		limit.FilesWhenSet = max(limit.FilesWhenSet, t.Files)
	}
	return res
}

// hasFound reports whether a file, which may be nil, has a verified copy of a found record or of its original.
func (c *State) hasFound(row *messages.FileRow, found *messages.PutFile) bool {
	if row == nil {
		return false
	}
	extents := c.extentsFrom(row, archive.LostPart(found.File.Meta))
	if len(extents) == 0 {
		return false
	}
	x := extents[0]
	v := c.VolumeByID[x.Volume].Row
	return (x.RecordID() == found.FoundCopyOf || x.RecordID() == found.Extents[0].RecordID()) &&
		storage.ExtentState(v, x) == storage.ExtentOK &&
		v.Tolerates((*messages.VolumeMember).GetVerified) >= 0
}
