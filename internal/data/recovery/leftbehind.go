package recovery

import (
	"math"
	"slices"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// Left counts the content that exists only on the members that a takeover leaves behind. It is computed from this
// node's catalog and copies.
type Left struct {
	Volumes int    `json:"volumes"`
	Bytes   uint64 `json:"bytes_in_use"`
	Files   int64  `json:"files"` // files of tenants that would be unreadable in part or completely
	// Adoptable is true if the content stays known, and can be read again when its disks return. Before cluster version
	// 31, a takeover records it as lost.
	Adoptable bool `json:"adoptable"`
	// Removed has the Raft ids of the workers that the same catalog has as permanently removed. Such a node exits when
	// it meets a master, even itself, although it may still be a voter in the log.
	Removed []uint64 `json:"-"`
}

// LeftBehind returns the content that a takeover on this stopped node would lose with the members in gone. raftID and
// gone are Raft ids, as when the takeover is applied. It reads the log to its end and changes nothing. This node's copy
// of a volume may be shorter than the catalog says, after its disk was restored or while it catches up. Copies on other
// nodes that stay count as complete.
func LeftBehind(op string, fs vfs.FS, disks []*Disk, raftID uint64, gone []uint64) (left *Left, err error) {
	err = withNewestSnapshot(op, fs, func(b *base) error {
		err := b.applyLog(fs, math.MaxUint64, nil) // also the entries that are not known to be committed
		if err == nil {
			left = b.leftBehind(disks, raftID, gone)
		}
		return err
	})
	return left, err
}

func (b *base) leftBehind(disks []*Disk, raftID uint64, gone []uint64) *Left {
	self := ""
	lost := make(map[string]bool)
	var removed []uint64
	nodes, rows := b.cat.Workers()
	for i, node := range nodes {
		lost[node] = rows[i].RaftId != 0 && slices.Contains(gone, rows[i].RaftId)
		if rows[i].RaftId == raftID {
			self = node
		}
		if rows[i].RaftId != 0 && rows[i].State == messages.WorkerState_LEFT {
			removed = append(removed, rows[i].RaftId)
		}
	}
	here := func(m *messages.VolumeMember) bool { return messages.NodeOf(m.Disk) == self }
	// A volume stays readable completely if it has no live data or the other remaining nodes suffice; as far as this
	// node's copy reaches if that copy is needed; and otherwise not at all.
	left, _ := countBeyond(b.cat, func(row *messages.VolumeRow) uint64 {
		elsewhere := func(m *messages.VolumeMember) bool { return !here(m) && !lost[messages.NodeOf(m.Disk)] }
		// Tolerates returns how many of the given members the volume could lose. It is negative if they cannot read it.
		switch spare := row.Tolerates(elsewhere); {
		case row.LiveBytes <= 0 || len(row.Members) == 0 || spare >= 0:
			return math.MaxUint64
		case row.Tolerates(func(m *messages.VolumeMember) bool { return here(m) || elsewhere(m) }) >= 0:
			var end uint64
			for _, d := range disks {
				// The data directory has no Path, and its copy always counts. That of another disk counts only if the
				// catalog has the disk as a member of the volume.
				if d.Path == "" || row.MemberOn(d.DiskID) != nil {
					state, _ := d.Volumes.State(model.VolumeID(row.Id)) // the file may be longer, with a torn record
					end = max(end, state.End)
				}
			}
			return end
		}
		return 0
	})
	left.Adoptable = b.cat.Cluster().GetClusterVersion() >= model.Version02
	left.Removed = removed
	return left
}

// countBeyond counts the content beyond the available end of each volume, and returns the first paths that it affects.
func countBeyond(cat *catalog.Catalog, available func(*messages.VolumeRow) uint64) (left *Left, paths []string) {
	ends := make(map[uint64]uint64)
	short := make(map[uint64]bool)
	affected := make(map[uint64]bool)
	for _, row := range cat.Volumes() {
		if ends[row.Id] = available(row); ends[row.Id] < max(row.CommittedEnd, row.SealedEnd) {
			short[row.Id] = true
		}
	}
	left = &Left{}
	last := ""
	next := ""
	for more := len(short) > 0; more; more = next != "" {
		var found []*messages.NamedExtent
		found, next = cat.ExtentsInVolumes(short, next, 4096)
		for _, n := range found {
			if n.Extent.Offset+n.Extent.RecordBytes <= ends[n.Extent.Volume] {
				continue
			}
			affected[n.Extent.Volume] = true
			row, _ := cat.Volume(n.Extent.Volume)
			left.Bytes += n.Extent.RecordBytes * uint64(row.Scheme().Data()) // the extent has the size of one fragment
			file := n.Tenant + "\x00" + n.Path
			// The extents of a file are consecutive, so comparing with the previous one counts each file once.
			// Parts of uploads and the cluster's own files add to the bytes, but are not files of tenants.
			if n.Upload == 0 && n.Tenant != model.SystemTenant && file != last {
				left.Files++
				if len(paths) < maxMissing {
					paths = append(paths, n.Path)
				}
			}
			last = file
		}
	}
	left.Volumes = len(affected)
	return left, paths
}
