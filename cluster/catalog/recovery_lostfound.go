package catalog

import (
	"maps"
	"slices"

	"tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// After a recovery, volumes hold records that are newer than the catalog. The rules of this file track which bytes
// those are, until repair has scanned them and stored each record under /lost+found (docs/design.md "Recovery").

const (
	maxVolumeGaps  = 64      // in one volume; the oldest is forgotten first
	minRecordBytes = 56      // a smaller gap holds no record
	lateCommitMs   = 600_000 // how long after its seal a volume may still get commits
)

// noteCommitted records that a commit refers to a record. Records that it has overtaken become a gap.
func (c *Catalog) noteCommitted(row *messages.VolumeRow, r record) {
	switch {
	case row.Recovered:
	case r.offset >= row.CommittedEnd+minRecordBytes:
		row.Gaps = append(row.Gaps, &messages.VolumeRange{From: row.CommittedEnd, Below: r.offset})
	case r.offset < row.CommittedEnd:
		row.Gaps = withoutRange(row.Gaps, r.offset, r.offset+r.bytes)
	}
	row.Gaps = row.Gaps[max(0, len(row.Gaps)-maxVolumeGaps):]
	row.CommittedEnd = max(row.CommittedEnd, r.offset+r.bytes)
}

// withoutRange removes a range from ascending ranges. It drops remainders that are too small for a record.
func withoutRange(ranges []*messages.VolumeRange, from, below uint64) (out []*messages.VolumeRange) {
	for _, r := range ranges {
		if r.Below <= from || r.From >= below {
			out = append(out, r)
			continue
		}
		if r.From+minRecordBytes <= from {
			out = append(out, &messages.VolumeRange{From: r.From, Below: from})
		}
		if below+minRecordBytes <= r.Below {
			out = append(out, &messages.VolumeRange{From: below, Below: r.Below})
		}
	}
	return out
}

// addUnscanned adds a range to those that the scan must read.
func addUnscanned(row *messages.VolumeRow, from, below uint64) {
	if below < from+minRecordBytes {
		return
	}
	rest := withoutRange(row.Unscanned, from, below)
	at := slices.IndexFunc(rest, func(r *messages.VolumeRange) bool { return r.From > from })
	if at < 0 {
		at = len(rest)
	}
	row.Unscanned = slices.Insert(rest, at, &messages.VolumeRange{From: from, Below: below})
}

// awaitScan seals the open volumes of a recovered catalog. It marks all volumes to which a later commit may have
// referred: open and recently sealed ones, and those with parts of unfinished uploads.
func (c *Catalog) awaitScan(e entry) {
	newest := int64(0)
	for _, id := range c.order {
		newest = max(newest, c.volumes[id].row.SealedUnixMs)
	}
	for _, id := range c.order {
		row := c.volumes[id].row
		open := row.State == messages.VolumeState_OPEN
		recent := row.State == messages.VolumeState_SEALED && row.SealedUnixMs >= newest-lateCommitMs
		if row.Recovered || !open && !recent {
			continue
		}
		row.Unscanned, row.Gaps = row.Gaps, nil
		addUnscanned(row, row.CommittedEnd, row.SealedEnd)
		if open {
			row.State, row.SealedEnd = messages.VolumeState_SEALED, row.CommittedEnd
			row.SealedUnixMs = e.cmd.ProposedUnixMs
		}
		if open || len(row.Unscanned) > 0 {
			awaitReports(row)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.uploads)) {
		for _, x := range c.Manifest(id, 0, int(c.uploads[id].row.Extents)) {
			row := c.volumes[x.Volume].row
			row.State, row.RetiredAt = messages.VolumeState_SEALED, 0
			addUnscanned(row, x.Offset, x.Offset+x.RecordBytes)
			awaitReports(row)
		}
	}
}

func awaitReports(row *messages.VolumeRow) {
	row.Recovered = true
	for _, m := range row.Members {
		m.Unreported = true
	}
}

// rememberScanned keeps how far a volume was scanned when its row is removed. A worker that joins later may have a
// longer copy, of which only the rest is new.
func (c *Catalog) rememberScanned(row *messages.VolumeRow) {
	if row.Recovered {
		kept := &messages.VolumeRow{SealedEnd: row.SealedEnd, Unscanned: row.Unscanned}
		c.setRow(idKey(prefixRecovered, row.Id), kept)
	}
}

// adoptVolume records what a worker has reported of a volume from before a recovery. The volume ends where its longest
// copy ends. That is safe because all copies have the same bytes at the same offsets.
func (c *Catalog) adoptVolume(e entry, adopt *messages.AdoptVolume) *messages.CommandResult {
	if field := c.badAdoption(adopt); field != "" {
		return badField(field)
	}
	ref, v := adopt.Copies[0], c.volumes[adopt.Volume]
	if refused := c.checkWorker(ref.Node); refused != nil {
		return refused
	}
	if v == nil {
		if v = c.volumeOfCopy(e, adopt); v == nil {
			return &messages.CommandResult{Id: adopt.Volume}
		}
	}
	row := v.row
	m := row.MemberOn(ref.Node)
	switch {
	case !row.Recovered || row.State != messages.VolumeState_SEALED:
		return refuseState(row)
	case m == nil && (ref.ReplicaGen == 0 || len(row.Members) >= 2*MaxReplicas):
		return badField("copies")
	case m == nil:
		row.Members = append(row.Members, &messages.VolumeMember{Node: ref.Node, ReplicaGen: ref.ReplicaGen})
	case ref.ReplicaGen == 0 || ref.ReplicaGen == m.ReplicaGen:
		m.Unreported, m.Absent = false, ref.ReplicaGen == 0
	default:
		row.Members[slices.Index(row.Members, m)] = &messages.VolumeMember{Node: ref.Node, ReplicaGen: ref.ReplicaGen}
	}
	if archive.Extends(row, adopt.Generation, adopt.End) {
		addUnscanned(row, row.SealedEnd, adopt.End)
		row.Generation, row.SealedEnd, row.Digest = adopt.Generation, max(row.SealedEnd, adopt.End), nil
		for _, m := range row.Members {
			m.Verified, m.Fenced = false, false
		}
	}
	c.changed(v)
	return &messages.CommandResult{Id: row.Id, Created: true}
}

// badAdoption returns the first field that is not valid, or "".
func (c *Catalog) badAdoption(adopt *messages.AdoptVolume) string {
	switch {
	case adopt.GetVolume() >= c.cluster.NextVolume:
		return "volume"
	case len(adopt.Copies) != 1 || adopt.Copies[0].GetReplicaGen() >= c.cluster.AdoptBelow:
		return "copies"
	case adopt.Copies[0].GetReplicaGen() == 0 != (adopt.Generation == 0):
		return "generation"
	case adopt.Generation != 0 && !validTier(adopt.Tier):
		return "tier"
	case adopt.End > MaxVolumeBytes:
		return "end"
	case !validText(adopt.Cause, MaxDecisionBytes):
		return "cause"
	}
	return ""
}

// volumeOfCopy adds the row of a volume that was created after the recovered state, or that was dropped before this
// copy was reported. It returns nil if the copy has nothing to scan.
func (c *Catalog) volumeOfCopy(e entry, adopt *messages.AdoptVolume) *volume {
	row, key := &messages.VolumeRow{}, idKey(prefixRecovered, adopt.Volume)
	dropped := c.get(key, row)
	_, _, unscanned := row.NextUnscanned()
	if adopt.Generation == 0 || !dropped && !MayBeData(c.cluster, adopt.Volume) ||
		adopt.End <= row.SealedEnd && !unscanned {
		return nil
	}
	row.Id, row.Tier, row.Generation = adopt.Volume, adopt.Tier, adopt.Generation
	row.State = messages.VolumeState_SEALED
	row.Recovered, row.Decision, row.CreatedAt, row.SealedUnixMs = true, adopt.Cause, e.index, e.cmd.ProposedUnixMs
	if !c.grant().Replicates(model.Tier(adopt.Tier)) {
		row.LicensedCopies = 1
	}
	v := &volume{row: row}
	c.addVolume(v)
	return v
}

// putFound stores a record that the scan has found. It ignores the tenant's quota: the content is on disk already, and
// compaction would delete it otherwise.
func (c *Catalog) putFound(e entry, put *messages.PutFile) *messages.CommandResult {
	file := put.File
	if len(put.Extents) != 1 || put.Extents[0].GetBodyBytes() != file.SizeBytes {
		return badField("extents")
	}
	x, key := put.Extents[0], fileKey(file.Tenant, file.Path)
	switch v := c.volumes[x.GetVolume()]; {
	case v == nil || !v.row.Recovered || v.row.State != messages.VolumeState_SEALED || v.row.Tier != file.Tier:
		return refuse("volume_unknown", "volume", decimal(x.GetVolume()))
	case x.Generation == 0 || x.Generation > v.row.Generation || x.RecordBytes <= x.BodyBytes ||
		x.RecordBytes > v.row.SealedEnd || x.Offset > v.row.SealedEnd-x.RecordBytes:
		return refuse("bad_extent", "extent", "0")
	case c.fileAt(key) != nil, c.hasContent(c.fileAt(fileKey(file.Tenant, put.GetFoundFor())), file):
		return &messages.CommandResult{} // an earlier scan has stored it, or a retry or compaction has copied it
	}
	row := c.newRow(e, file)
	row.Extents = put.Extents
	res := c.replaceFile(e, file, key, nil, row)
	t := c.tenantOf(file.Tenant).row
	if t.Limited && t.UsedBytes > t.LimitBytes {
		t.UsedWhenLimitedBytes = max(t.UsedWhenLimitedBytes, t.UsedBytes)
	}
	if limit := t.FileLimit; limit != nil && t.Files > limit.Files {
		limit.FilesWhenSet = max(limit.FilesWhenSet, t.Files)
	}
	return res
}

// hasContent reports whether row, which may be nil, has the content of file in a verified copy.
func (c *Catalog) hasContent(row *messages.FileRow, file *messages.FileAttributes) bool {
	return archive.Identical(row, file.SizeBytes, file.Crc32C) &&
		!slices.ContainsFunc(c.Extents(row), func(x *messages.Extent) bool {
			v := c.volumes[x.Volume].row
			return ExtentState(v, x) != ExtentOK ||
				!slices.ContainsFunc(v.Members, (*messages.VolumeMember).GetVerified)
		})
}

// markScanned records that the records of a range are under /lost+found.
func (c *Catalog) markScanned(mark *messages.MarkScanned) *messages.CommandResult {
	v := c.volumes[mark.GetVolume()]
	switch {
	case v == nil:
		return refuse("no_volume", "volume", decimal(mark.GetVolume()))
	case mark.From >= mark.Below || mark.Below > v.row.SealedEnd:
		return badField("below")
	}
	v.row.Unscanned = withoutRange(v.row.Unscanned, mark.From, mark.Below)
	c.changed(v)
	return volumeResult(v.row)
}
