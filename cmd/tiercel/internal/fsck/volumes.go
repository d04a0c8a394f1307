package fsck

import (
	"fmt"
	"path"
	"strings"

	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/volume"
)

// countVolumes notes the state of each volume file on the disk, and reports the damage that opening it has found.
func (c *diskCheck) countVolumes() {
	c.states = map[model.VolumeID]volume.State{}
	c.covered = map[model.VolumeID]*coverage{}
	for _, s := range c.disk.Volumes.States() {
		c.states[s.ID] = s
		c.covered[s.ID] = new(coverage)
		c.report.Volumes++
		c.report.VolumeBytes += int64(s.End)
		if s.Damage != "" {
			c.add(Problem{Kind: KindVolume, Volume: s.ID, Message: s.Damage})
		}
		c.report.TailBytes += c.tail(s)
	}
}

// tail returns the number of bytes after the last intact record.
func (c *diskCheck) tail(s volume.State) int64 {
	info, err := c.disk.FS.Stat(path.Join("volumes", fmt.Sprintf("t%d", s.Tier), s.ID.String()+".vol"))
	if err != nil || s.End == 0 {
		return 0
	}
	return max(0, info.Size-int64(s.End))
}

// checkVolumes compares the volumes on disk with the catalog's rows.
func (c *diskCheck) checkVolumes() {
	c.behind = map[model.VolumeID]bool{}
	for _, row := range c.catalog.Volumes() {
		if !c.holdsReplica(row) {
			continue
		}
		id := model.VolumeID(row.Id)
		state, ok := c.states[id]
		// This comes first: reportMissing and compare excuse the copies that it marks in c.behind.
		c.noteBehind(row)
		if !ok {
			c.reportMissing(row)
			continue
		}
		c.compare(row, state)
	}
	next := c.catalog.Cluster().GetNextVolume()
	for id, state := range c.states {
		if c.volumeRows[uint64(id)] != nil {
			continue
		}
		c.report.OrphanedBytes += payload(state.End)
		// A file without a row is normal if its volume was dropped. An id that the catalog has not assigned yet is not,
		// once the file has records.
		if uint64(id) >= next && state.End > volume.DataStart {
			c.add(Problem{Kind: KindVolume, Volume: id, Message: fmt.Sprintf(
				"it has %d bytes on disk, but the catalog has never made it: the catalog is older than the data",
				state.End)})
		}
	}
}

func (c *diskCheck) compare(row *messages.VolumeRow, state volume.State) {
	id := model.VolumeID(row.Id)
	wrong := func(format string, args ...any) {
		c.add(Problem{Kind: KindVolume, Volume: id, Message: fmt.Sprintf(format, args...)})
	}
	// countVolumes has already reported a damaged copy, and one that is catching up may be short.
	if want := fullEnd(row); state.Damage == "" && state.End < want && !c.behind[id] {
		wrong("its intact records end at byte %d, but %d are committed; if the volume has another copy, "+
			"a running cluster restores it from that", state.End, want)
	}
	if uint32(state.Tier) != row.Tier {
		wrong("it is stored under tier %d but belongs to tier %d", state.Tier, row.Tier)
	}
	f := model.Fragment{Scheme: row.Scheme(), Index: int(row.MemberOn(c.disk.DiskID).Fragment)}
	// Broken means that the copy's metadata or header is damaged, so its fragment is unknown. countVolumes has reported
	// that.
	if !state.Broken && state.Fragment != f {
		wrong("it has another fragment than the catalog says; a running cluster rebuilds it")
	}
	// A copy may lag behind the catalog's generation, so only a higher one is reported.
	if state.Generation > row.Generation {
		wrong("it has generation %d on disk but %d in the catalog: the catalog is older than the data",
			state.Generation, row.Generation)
	}
	c.report.OrphanedBytes += max(0, payload(state.End)-row.LiveBytes)
}

// reportMissing reports a copy without a file, unless it has no content yet, or the lost log may have dropped it.
func (c *diskCheck) reportMissing(row *messages.VolumeRow) {
	id := model.VolumeID(row.Id)
	own := row.MemberOn(c.disk.DiskID)
	switch {
	case c.behind[id]:
	case row.CommittedEnd > volume.DataStart && !emptiedBeforeRecovery(row, c.catalog.Applied()):
		c.add(Problem{Kind: KindVolume, Volume: id, Message: fmt.Sprintf(
			"the catalog says that this node holds %d bytes of it, but there is no file; "+
				"if the volume has another copy, a running cluster restores it from that", row.CommittedEnd)})
	// The volume was still open where the recovered catalog ends. The lost log may have dropped it, which is normal, or
	// may have written files to it. Nothing on this node tells which.
	case own.Unreported || own.Absent:
		c.report.UnknownVolumes++
	}
}

// emptiedBeforeRecovery reports whether a volume has had no live records since before a recovery, which skips
// RecoveryGap log indexes. A volume is dropped as soon as the archive knows that it is empty, so a catalog that was
// recovered from the archive may still have its row.
func emptiedBeforeRecovery(row *messages.VolumeRow, applied uint64) bool {
	return row.EmptiedAt != 0 && row.EmptiedAt+storage.RecoveryGap <= applied && len(row.Unscanned) == 0
}

// payload is the length of the records in a volume that ends at end.
func payload(end uint64) int64 { return max(0, int64(end)-volume.DataStart) }

// holdsReplica reports whether the disk should have a copy of a volume. A copy that is gone does not count if one of
// the newest log entries removes it; confirmRemovals checks those.
func (c *diskCheck) holdsReplica(row *messages.VolumeRow) bool {
	if _, exists := c.states[model.VolumeID(row.Id)]; !exists && c.pendingRemovals[row.Id] {
		return false
	}
	for _, m := range row.Members {
		if m.Disk == c.disk.DiskID {
			return true
		}
	}
	return false
}

// scanVolumes checks the records that no file refers to, including uploads in progress. Damage there affects no file,
// but indicates a bad disk.
func (c *diskCheck) scanVolumes() {
	if c.opt.Quick {
		return
	}
	c.opt.Step("checking the volumes")
	for id, state := range c.states {
		if c.ctx.Err() != nil {
			return
		}
		// checkFiles has already read every record of the volume.
		if state.End <= volume.DataStart || c.covered[id].isExactly(volume.DataStart, state.End) {
			continue
		}
		err := c.disk.Volumes.Scan(id, func(uint64, volume.Record, volume.Placed) error { return c.ctx.Err() })
		if err != nil && c.ctx.Err() == nil {
			text := strings.TrimPrefix(message(err), fmt.Sprintf("volume %d is ", id))
			c.add(Problem{Kind: KindRecord, Volume: id, Message: text})
		}
	}
}
