package simtest

import (
	"slices"
	"time"

	"tiercel/cluster/compaction"
	"tiercel/messages"
)

// This file checks invariants 7 and 13 at each drop of a copy or a volume.

// pinSilence is how long a node may be silent before volumes are dropped without its answer (docs/design.md "Space").
const pinSilence = 15 * time.Second

// isNewest reports whether no catalog has applied more than that of this host.
func (h *host) isNewest() bool { return !placeOf(h.catalog).before(h.story.watch.copies.newest) }

// checkDropCopy checks that the catalog does not list a copy that is about to be deleted, and that other disks have
// the live data.
func (o *observer) checkDropCopy(d *disk, m *messages.DropCopy) {
	s := o.story
	state, here := d.copyOf(m.Volume)
	c := s.catalogAt(0)
	if !here || state.ReplicaGen != m.ReplicaGen || c == nil {
		return
	}
	s.count("drop checked")
	row, ok := c.Volume(m.Volume)
	if !ok {
		return
	}
	if listed := row.MemberOn(d.id()); listed != nil && listed.ReplicaGen == m.ReplicaGen { // 0 without a .meta file
		s.violate("%s is ordered to drop a copy that the catalog lists (%s): %v", d.id(), m.Cause, row)
	}
	holds := func(member *messages.VolumeMember) bool {
		other := s.diskOf(member.Disk)
		return other != nil && other != d && (other.tampered || other.durableEnd(row.Id) >= row.SealedEnd)
	}
	if row.LiveBytes > 0 && !m.SetAside && row.Tolerates(holds) < 0 {
		s.violate("%s is ordered to drop the last whole copy of volume %d (%s): %v", d.id(), row.Id, m.Cause, row)
	}
}

// pinsWatch is what the compactor of a process has asked about pins, and what it has heard.
type pinsWatch struct {
	emptied map[uint64][]uint64        // by request: its volumes that were emptied when it was sent
	free    map[uint64]map[string]bool // by volume: the nodes that have answered such a request without a pin
	waiting map[string]time.Time       // by node: when the first request after its newest answer was sent
	newest  map[string]int             // by node: position of its newest answer in asked
	asked   []uint64                   // requests, oldest first
}

func newPinsWatch() pinsWatch {
	return pinsWatch{
		emptied: map[uint64][]uint64{}, free: map[uint64]map[string]bool{}, waiting: map[string]time.Time{},
		newest: map[string]int{},
	}
}

func (o *observer) noteAskedForPins(m *messages.ListPins) {
	w, c := &o.pins, o.story.catalogAt(0)
	if _, seen := w.emptied[m.Header.Request]; seen {
		return
	}
	w.asked = append(w.asked, m.Header.Request)
	w.emptied[m.Header.Request] = slices.DeleteFunc(slices.Clone(m.Volumes), func(id uint64) bool {
		if c == nil {
			return false
		}
		row, ok := c.Volume(id)
		return ok && !compaction.Emptied(row)
	})
	for _, h := range o.story.hosts {
		if w.waiting[string(h.name)].IsZero() {
			w.waiting[string(h.name)] = o.node.Runtime().Now()
		}
	}
}

func (o *observer) notePins(m *messages.ListPinsReply) {
	w := &o.pins
	if at := 1 + slices.Index(w.asked, m.Header.Request); at > w.newest[m.Node] {
		w.newest[m.Node] = at
		delete(w.waiting, m.Node)
	}
	for _, id := range w.emptied[m.Header.Request] {
		if !slices.ContainsFunc(m.Pins, func(p *messages.ReaderPin) bool { return slices.Contains(p.Volumes, id) }) {
			if w.free[id] == nil {
				w.free[id] = map[string]bool{}
			}
			w.free[id][m.Node] = true
		}
	}
}

// checkDropVolume checks that each node has said, after the volume was emptied, that it has no pin on it, or is silent.
// It leaves out nodes that joined during the run, which may be newer than the request.
func (o *observer) checkDropVolume(id uint64) {
	if o.catalog == nil {
		return
	}
	nodes, rows := o.catalog.Workers()
	for i, node := range nodes {
		h, since := o.story.hostOf(node), o.pins.waiting[node]
		if h == nil || h.number > o.story.params.Nodes || rows[i].State == messages.WorkerState_LEFT {
			continue
		}
		if !o.pins.free[id][node] && (since.IsZero() || o.node.Runtime().Now().Sub(since) < pinSilence) {
			o.story.violate("volume %d is dropped although %s may have pinned it", id, node)
		}
	}
}
