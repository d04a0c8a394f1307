package edge

import (
	"math/bits"
	"sync"
	"sync/atomic"

	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/reads"
	"tiercel/internal/data/edge/fetch"
	"tiercel/messages"
)

// maxKnownVolumes limits how many volumes holders remembers.
const maxKnownVolumes = 16384

// holders remembers the members of the volumes that were in recent replies.
type holders struct {
	generation atomic.Uint64 // of the cluster, in the newest lookup

	mu        sync.Mutex
	rows      map[uint64]*messages.VolumeRow
	away      map[string]bool                   // disks that were unreachable or gone in the newest reply about them
	locations map[string]*messages.NodeLocation // by node
}

// volumesReply is a reply of the catalog that describes volumes. It may be a nil pointer.
type volumesReply interface {
	GetVolumes() []*messages.VolumeRow
	GetAway() []string
	GetLocations() []*messages.NodeLocation
}

// learn stores volume rows, where their members are, and which of them are offline.
func (h *holders) learn(reply volumesReply) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.rows == nil || len(h.rows)+len(reply.GetVolumes()) > maxKnownVolumes { // the next replies fill them again
		h.rows = map[uint64]*messages.VolumeRow{}
		h.away = map[string]bool{}
		h.locations = map[string]*messages.NodeLocation{}
	}
	for _, row := range reply.GetVolumes() {
		h.rows[row.Id] = row
		for _, m := range row.Members {
			delete(h.away, m.Disk)
		}
	}
	for _, disk := range reply.GetAway() {
		h.away[disk] = true
	}
	for _, l := range reply.GetLocations() {
		h.locations[messages.NodeOf(l.Node)] = l
	}
}

func (h *holders) forget(volume uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.rows, volume)
}

func (h *holders) isAway(disk string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.away[disk]
}

// of returns the row of a volume, or nil.
func (h *holders) of(volume uint64) *messages.VolumeRow {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.rows[volume]
}

// source describes the copies of an extent on other nodes, or all its fragments. If the catalog knows of too few good
// ones, reads bypass the cache, so that all nodes report the content as stranded or damaged.
func (c *Client) source(row *messages.VolumeRow, e *messages.Extent) *fetch.Source {
	h := &c.holders
	// good has a bit for each fragment that has a usable holder. All full copies count as the same fragment.
	good := uint64(0)
	src := &fetch.Source{
		Extent: e, Holders: make([]fetch.Holder, 0, len(row.Members)), Generation: h.generation.Load(),
		CreatedAt: row.CreatedAt, Scheme: row.Scheme(),
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range row.Members {
		holder := fetch.Holder{Disk: m.Disk, Fragment: m.Fragment,
			Distance: reads.Between(c.cfg.Location, h.locations[messages.NodeOf(m.Disk)])}
		switch {
		case c.isLocal(row, m):
			continue
		case h.away[m.Disk]:
			holder.Standing = reads.Away
		// Absent means that its worker has reported no copy after a recovery. A member that a job has added may still
		// be incomplete until it is verified.
		case m.Damaged || m.Absent || (m.Job != 0 && !m.Verified):
			holder.Standing = reads.Doubtful
		default:
			good |= 1 << m.Fragment
		}
		src.Holders = append(src.Holders, holder)
	}
	// Data is the number of fragments that a read needs, and 1 for a replicated volume.
	src.Direct = bits.OnesCount64(good) < src.Scheme.Data()
	return src
}

// isLocal reports whether a member is a full copy on this node, which is read without a message.
func (c *Client) isLocal(row *messages.VolumeRow, m *messages.VolumeMember) bool {
	return messages.NodeOf(m.Disk) == c.cfg.Node && !row.Scheme().Coded()
}

// workingDisk returns a disk of this node that has a full copy of a volume and whose newest read succeeded, or nil.
func (c *Client) workingDisk(row *messages.VolumeRow) *localDisk {
	for _, m := range row.GetMembers() {
		if d := c.localDisk(m.Disk); d != nil && c.isLocal(row, m) && !d.failed.Load() {
			return d
		}
	}
	return nil
}

// isLost reports whether the catalog says that no copy of an extent exists.
func isLost(row *messages.VolumeRow, e *messages.Extent) bool {
	return len(row.GetLost()) > 0 &&
		storage.ExtentState(&messages.VolumeRow{Id: e.Volume, Lost: row.Lost}, e) == storage.ExtentLost
}

func memberDisks(row *messages.VolumeRow) (disks []string) {
	for _, m := range row.GetMembers() {
		disks = append(disks, m.Disk)
	}
	return disks
}
