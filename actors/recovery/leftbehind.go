package recovery

import (
	"math"
	"slices"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// Left counts the content that exists only on the members that a takeover leaves behind. It is computed from this
// node's catalog and copies.
type Left struct {
	Volumes int    `json:"volumes"`
	Bytes   uint64 `json:"bytes_in_use"`
	Files   int64  `json:"files"` // files of tenants that would be lost in part or completely
}

// LeftBehind returns the content that a takeover on this stopped node would lose with the members in gone. raftID and
// gone are Raft ids, as when the takeover is applied. It reads the log to its end and changes nothing. This node's copy
// of a volume may be shorter than the catalog says, after its disk was restored or while it catches up. Copies on other
// nodes that stay count as complete.
func LeftBehind(op string, fs vfs.FS, raftID uint64, gone []uint64) (*Left, error) {
	b, err := newestSnapshot(op, fs)
	if err == nil {
		err = b.applyLog(fs, math.MaxUint64, nil) // also the entries that are not known to be committed
	}
	if err != nil {
		return nil, err
	}
	self, lost := "", make(map[string]bool)
	nodes, rows := b.cat.Workers()
	for i, node := range nodes {
		lost[node] = rows[i].RaftId != 0 && slices.Contains(gone, rows[i].RaftId)
		if rows[i].RaftId == raftID {
			self = node
		}
	}
	held, short := make(map[uint64]uint64), make(map[uint64]bool)
	for _, row := range b.cat.Volumes() {
		elsewhere := func(m *messages.VolumeMember) bool { return m.Node != self && !lost[m.Node] }
		if row.State == messages.VolumeState_RETIRING || row.LiveBytes <= 0 || len(row.Members) == 0 ||
			slices.ContainsFunc(row.Members, elsewhere) {
			continue
		}
		if row.MemberOn(self) != nil {
			held[row.Id] = volume.Size(fs, model.Tier(row.Tier), model.VolumeID(row.Id))
		}
		if held[row.Id] < max(row.CommittedEnd, row.SealedEnd) {
			short[row.Id] = true
		}
	}
	left, volumes := &Left{}, make(map[uint64]bool)
	eachBeyond(b.cat, short, held, func(n *messages.NamedExtent, newFile bool) {
		volumes[n.Extent.Volume] = true
		left.Bytes += n.Extent.RecordBytes
		if newFile {
			left.Files++
		}
	})
	left.Volumes = len(volumes)
	return left, nil
}
