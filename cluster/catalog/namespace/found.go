package namespace

import (
	"slices"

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
	if len(put.Extents) != 1 || put.Extents[0].GetBodyBytes() != file.SizeBytes {
		return refusal.BadField("extents")
	}
	x, key := put.Extents[0], FileKey(file.Tenant, file.Path)
	switch v := c.VolumeByID[x.GetVolume()]; {
	case v == nil || !v.Row.Recovered || v.Row.State != messages.VolumeState_SEALED || v.Row.Tier != file.Tier:
		return refusal.New("volume_unknown", "volume", refusal.Decimal(x.GetVolume()))
	case x.Generation == 0 || x.Generation > v.Row.Generation || x.RecordBytes <= x.BodyBytes ||
		x.RecordBytes > v.Row.SealedEnd || x.Offset > v.Row.SealedEnd-x.RecordBytes:
		return refusal.New("bad_extent", "extent", "0")
	case c.FileAt(key) != nil, c.hasContent(c.FileAt(FileKey(file.Tenant, put.GetFoundFor())), file):
		return &messages.CommandResult{} // an earlier scan has stored it, or a retry or compaction has copied it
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

// hasContent reports whether row, which may be nil, has the content of file in a verified copy.
func (c *State) hasContent(row *messages.FileRow, file *messages.FileAttributes) bool {
	return archive.Identical(row, file.SizeBytes, file.Crc32C) &&
		!slices.ContainsFunc(c.Extents(row), func(x *messages.Extent) bool {
			v := c.VolumeByID[x.Volume].Row
			return storage.ExtentState(v, x) != storage.ExtentOK ||
				!slices.ContainsFunc(v.Members, (*messages.VolumeMember).GetVerified)
		})
}
