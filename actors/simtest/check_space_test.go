package simtest

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	rules "tiercel/cluster/catalog"
	"tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file checks invariant 14: once faults stop and pins end, the bytes on disk converge to distinct live bytes ×
// copies, within the compaction threshold. It also checks that tier 1 is not rejected while live data fits.

const (
	// convergeWithin is longer than the lease of a reader's pin whose release was lost.
	convergeWithin = 12 * time.Minute
	// copyOverhead bounds the space that a replica uses in addition to its records.
	copyOverhead = 512
)

// liveBytes returns the bytes of the distinct records that rows refer to, by volume.
func liveBytes(c *rules.Catalog) map[uint64]uint64 {
	live, seen := map[uint64]uint64{}, map[recordAddress]bool{}
	for _, named := range allExtents(c) {
		if e := named.Extent; !seen[recordAddress{e.Volume, e.Offset}] {
			seen[recordAddress{e.Volume, e.Offset}] = true
			live[e.Volume] += e.RecordBytes
		}
	}
	return live
}

// volumeBytes returns the size of the volume files on a disk, and describes those that the catalog lacks.
// It leaves out the .meta file of a replica, whose size is fixed.
func (d *disk) volumeBytes(c *rules.Catalog) (sum uint64, stray []string) {
	rows := c.Volumes()
	for _, name := range d.FS().Names() {
		info, err := d.FS().Stat(name)
		if err != nil || !strings.HasPrefix(name, "volumes/") {
			continue
		}
		listed := slices.ContainsFunc(rows, func(row *messages.VolumeRow) bool {
			return row.MemberOn(d.id()) != nil &&
				strings.HasPrefix(path.Base(name), model.VolumeID(row.Id).String()+".")
		})
		if !listed || path.Ext(name) != ".meta" {
			sum += uint64(info.Size)
		}
		if !listed {
			stray = append(stray, fmt.Sprintf("%s (%d bytes on %s, not in the catalog)", name, info.Size, d.id()))
		}
	}
	return sum, stray
}

// unsealedDead returns the dead bytes for which an open volume is not sealed.
func (d diskSize) unsealedDead() uint64 { return max(4<<10, d.capacity/1000) }

// largestDisk returns the size of the largest disk of a volume, given that of the smallest disks.
func (s *site) largestDisk(row *messages.VolumeRow, size diskSize) diskSize {
	for _, m := range row.Members {
		if d := s.diskOf(m.Disk); d != nil {
			size.capacity = max(size.capacity, uint64(d.roomBytes+d.foreignBytes))
		}
	}
	return size
}

// excess says by how much the disks of a site exceed the bound of invariant 14, or returns "".
func (s *site) excess(disk diskSize) string {
	c := s.newestCatalog()
	if c == nil {
		return "no node has a catalog"
	}
	var wanted, slack, used uint64
	var volumes []string
	live, domains := liveBytes(c), len(s.hosts)
	if c.Cluster().SingleHost {
		domains = len(s.hosts[0].contentDisks())
	}
	for _, row := range c.Volumes() {
		copies := uint64(min(domains, [...]int{1: 3, 2: 2, 3: 1}[row.Tier]))
		if row.Scheme().Coded() {
			copies = uint64(row.Scheme().Fragments())
		}
		wanted += copies * live[row.Id]
		if row.State == messages.VolumeState_OPEN {
			slack += copies * s.largestDisk(row, disk).unsealedDead()
		}
		if row.State == messages.VolumeState_OPEN || live[row.Id] > 0 {
			slack += copies * copyOverhead
		}
	}
	for _, d := range s.currentDisks() {
		bytes, stray := d.volumeBytes(c)
		used, volumes = used+bytes, append(volumes, stray...)
	}
	if float64(used) <= float64(wanted)/(1-c.Cluster().Settings.CompactDeadShare)+float64(slack) {
		return ""
	}
	return fmt.Sprintf(
		"space does not converge: the disks of %s hold %d bytes for %d of live copies; pins %v; volumes %s",
		s.name, used, wanted, c.Cluster().Pins, strings.Join(append(volumes, describeVolumes(c)), ", "))
}

func describeVolumes(c *rules.Catalog) string {
	var volumes []string
	live := liveBytes(c)
	for _, row := range c.Volumes() {
		volumes = append(volumes, fmt.Sprintf("%d (tier %d, %v, %d members %v, %d of %d live)",
			row.Id, row.Tier, row.State, len(row.Members), row.Scheme(), live[row.Id],
			max(row.SealedEnd, row.CommittedEnd)))
	}
	return strings.Join(volumes, ", ")
}

// checkConvergence waits until invariant 14 holds in both sites.
func (w *spaceWorld) checkConvergence() {
	w.t.Helper()
	if w.disk == largeDisk { // conversion needs room
		w.eventually(convergeWithin, func() string { return w.a.unconverted(w.a.newestCatalog()) })
	}
	w.eventually(convergeWithin, func() string { return w.a.excess(w.disk) })
	if w.link {
		w.eventually(convergeWithin, func() string { return w.b.excess(largeDisk) })
	}
	w.checkStoredOnce()
}

// checkStoredOnce checks that live records are distinct: no content is stored more often than it was written.
func (w *spaceWorld) checkStoredOnce() {
	w.t.Helper()
	c, stored, seen := w.a.newestCatalog(), map[*payload]int{}, map[recordAddress]bool{}
	for _, named := range allExtents(c) {
		e := named.Extent
		if named.Tenant != clientTenant || named.Upload != 0 || model.InRecordsDir(named.Path) ||
			seen[recordAddress{e.Volume, e.Offset}] {
			continue
		}
		seen[recordAddress{e.Volume, e.Offset}] = true
		p := w.model.payloads[payloadKey(c.Version(clientTenant, named.Path, named.Version))]
		stored[p] += int(e.ContentBytes())
		require.LessOrEqual(w.t, stored[p], p.writes*len(p.body),
			"space does not converge: the content of %s is stored more often than it was written", named.Path)
	}
}

const (
	// writingRoom is what the clients of a seed and the archive may be writing at one time.
	writingRoom = 2 * fillerBytes
	// noticeWithin is how long the master may take to learn that a pin has ended or that files were deleted.
	noticeWithin = 3 * time.Second
)

// roomWatch is the state of the checker of rejections.
type roomWatch struct {
	tightAt    time.Duration // when live and pinned data last left no room on some disk, or that was not known
	rejections []rejection   // of tier 1, not yet judged
}

type rejection struct {
	began, ended time.Duration
	err          error
}

// rejected records that a write was rejected for lack of space.
func (w *spaceWorld) rejected(tier model.Tier, began time.Duration, err error) {
	if tier.Valid() {
		w.a.count(fmt.Sprintf("tier %d rejected", tier))
	}
	if tier == model.TierCritical {
		w.room.rejections = append(w.room.rejections, rejection{began, w.now(), err})
	}
}

// checkRoom checks that no disk overflows, and that tier 1 was rejected only when live and pinned data left no room.
func (w *spaceWorld) checkRoom(n *siteNode) {
	began := w.now()
	for _, h := range w.a.hosts {
		if h.node.Up() && h.data != nil && uint64(h.data.Volumes.Bytes()) > w.disk.capacity {
			w.a.violate("%s has %d bytes on a disk of %d", h.name, h.data.Volumes.Bytes(), w.disk.capacity)
		}
	}
	if w.disk != largeDisk && !w.fits(n) {
		w.room.tightAt = w.now()
	}
	w.room.rejections = slices.DeleteFunc(w.room.rejections, func(r rejection) bool {
		if r.ended < began && w.room.tightAt < r.began-noticeWithin {
			w.a.violate("tier 1 was rejected while live data fits, from %v to %v: %v", r.began, r.ended, r.err)
		}
		return r.ended < began
	})
}

// fits reports whether every disk has room for more writes once compaction has freed what it should.
func (w *spaceWorld) fits(n *siteNode) bool {
	c := w.a.newestCatalog()
	if c == nil {
		return false
	}
	rows, live, backups, read := c.Volumes(), liveBytes(c), c.Cluster().GetPins(), map[uint64]bool{}
	var ids []uint64
	for _, row := range rows {
		ids = append(ids, row.Id)
	}
	for _, h := range w.a.hosts {
		reply, err := n.Ask(n.ctx, n.Peer(h.name, gatewayPath),
			&messages.ListPins{Header: &messages.Header{}, Volumes: ids})
		if err != nil {
			return false
		}
		for _, pin := range reply.(*messages.ListPinsReply).Pins {
			for _, id := range pin.Volumes {
				read[id] = true
			}
		}
	}
	needed := map[string]uint64{}
	for _, row := range rows {
		bytes := uint64(float64(live[row.Id]) / (1 - compaction.ShortDeadShare))
		if read[row.Id] || compaction.Pinned(backups, row) {
			bytes = max(bytes, row.SealedEnd, row.CommittedEnd)
		}
		if row.State == messages.VolumeState_OPEN {
			bytes += w.disk.unsealedDead()
		}
		for _, m := range row.Members {
			needed[m.Disk] += bytes + copyOverhead
			if needed[m.Disk]+writingRoom > w.disk.usable() {
				return false
			}
		}
	}
	return true
}

// checkMargin checks that tier 1 has room after less valuable files have filled the disks.
func (w *spaceWorld) checkMargin(file string) {
	w.t.Helper()
	if err := w.do(w.put(file, fillerBytes)); err != nil {
		w.t.Fatalf("tier 3 has taken the room of tier 1: %v; volumes %s", err, describeVolumes(w.a.newestCatalog()))
	}
}
