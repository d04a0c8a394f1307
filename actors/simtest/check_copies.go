package simtest

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	rules "tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// backgroundLimit is the bandwidth limit of a simulated cluster, whose volumes hold a few tens of KiB.
const backgroundLimit = 256 << 10

// copiesWatch is the state of the volume checkers during a run.
type copiesWatch struct {
	newest   at                             // position of the newest catalog checked
	verified map[uint64][]string            // the disks of the verified members, by volume
	coded    map[uint64]*messages.VolumeRow // the sealed coded volumes
	grants   []grantSeen                    // copy traffic of the last second
	seen     map[uint64]bool                // every volume that ever existed
	// traffic, if not nil, is told of the content that jobs move.
	traffic func(what string, bytes uint64)
}

type grantSeen struct {
	at    time.Duration
	bytes int
}

// checkCopiesRows checks invariant 7 in the rows: a volume with live data never loses its last verified copy, unless
// that copy was found damaged or its worker was removed by force.
func (s *story) checkCopiesRows(c *rules.Catalog) {
	w := &s.watch.copies
	place := placeOf(c)
	// The catalogs of all hosts pass through here. One that lags would show old rows as if they were a change.
	if !w.newest.before(place) {
		return
	}
	// Both a takeover and a recovery begin a new generation, but only a recovery sets AdoptBelow.
	if place.generation > w.newest.generation && c.Cluster().GetAdoptBelow() > 0 {
		clear(w.verified) // a recovered catalog is older, and verifies the copies again
		clear(w.coded)
	}
	w.newest = place
	now := make(map[uint64][]string)
	coded := make(map[uint64]*messages.VolumeRow)
	for _, row := range c.Volumes() {
		w.seen[row.Id] = true
		if row.State == messages.VolumeState_OPEN {
			s.checkSeparateNodes(row)
			continue
		}
		if row.Scheme().Coded() {
			s.checkFragmentsKept(c, w.coded[row.Id], row)
			coded[row.Id] = row
			continue
		}
		damaged := false
		for _, m := range row.Members {
			damaged = damaged || m.Damaged
			if m.Verified {
				now[row.Id] = append(now[row.Id], m.Disk)
			}
		}
		if len(row.Lost) > 0 {
			delete(now, row.Id) // no copy is whole, and a longer one may withdraw the loss
		}
		if row.Recovered && len(row.Digest) == 0 {
			continue // a longer copy has extended it, so all copies are verified again
		}
		kept := func(disk string) bool { return !slices.Contains(s.forcedOut, model.NodeID(messages.NodeOf(disk))) }
		// w.verified still has the state of the previous check. A copy that an operator has given up does not count.
		hadCopy := slices.ContainsFunc(w.verified[row.Id], kept)
		if hadCopy && len(now[row.Id]) == 0 && row.LiveBytes > 0 && !damaged && len(row.Lost) == 0 {
			s.violate("the last whole copy of volume %d was given up: %v", row.Id, row.Members)
		}
	}
	w.verified = now
	w.coded = coded
}

// watchBandwidth checks invariant 10: in any second, the copy traffic stays within the limit plus the allowed burst.
func (s *story) watchBandwidth() {
	s.watchCopied(func(size int) {
		if !s.limited {
			return
		}
		w := &s.watch.copies
		now := s.world.Elapsed()
		w.grants = append(w.grants, grantSeen{now, size})
		w.grants = slices.DeleteFunc(w.grants, func(g grantSeen) bool { return now-g.at > time.Second })
		sum := 0
		for _, g := range w.grants {
			sum += g.bytes
		}
		// Allow for a burst of one second's bytes, and for granted bytes that the network delayed.
		if most := 3*backgroundLimit + 64<<10; sum > most {
			s.violate("%d bytes of copies went over the network within a second, the limit is %d", sum, backgroundLimit)
		}
	})
}

// whole reports whether every volume has the copies it should (invariant 11), and
// what is missing otherwise.
func (s *story) whole() (bool, string) {
	c := s.masterCatalog()
	if c == nil {
		return false, "there is no master"
	}
	// able has the hosts with a healthy disk that is not draining. They limit how many copies can be expected.
	able := make(map[string]bool)
	hostOf := make(map[string]string)
	ableDisks := 0
	ids, disks := messages.DisksOf(c.Workers())
	for i, w := range disks {
		hostOf[ids[i]] = w.Host
		if w.State == messages.WorkerState_HEALTHY && !w.Draining &&
			w.Disks[0].State == messages.DiskState_DISK_HEALTHY {
			able[w.Host] = true
			ableDisks++
		}
	}
	for _, row := range c.Volumes() {
		if id := s.badOpenMember(row); id != "" {
			return false, fmt.Sprintf("volume %d is still open on the bad disk %s: %v", row.Id, id, row)
		}
		if row.State != messages.VolumeState_SEALED || row.SealedEnd == 0 || row.LiveBytes == 0 {
			continue
		}
		byTier := tier.WantedOf(row, c.Cluster().Tiers, int(c.Cluster().ReplicationFactor))
		good := 0
		kept := 0
		hosts := make(map[string]bool)
		for _, m := range row.Members {
			w, _ := c.Worker(messages.NodeOf(m.Disk))
			// byTier is the number of copies that the volume should have. With fewer able hosts, repair has nowhere to
			// move the replica of a destroyed, decommissioned worker, so it stays in the row. kept counts such members,
			// so that they do not fail the check for surplus members below.
			irreplaceable := len(able) < byTier && !able[hostOf[m.Disk]] && !row.Scheme().Coded()
			if d := s.diskOf(m.Disk); !d.gone() && !d.faulty && m.Verified {
				good++
				hosts[hostOf[m.Disk]] = true
			} else if irreplaceable && d.gone() && w.GetState() == messages.WorkerState_DECOMMISSIONED {
				kept++
			}
		}
		wanted := min(len(able), byTier)
		// These volumes may have several members on one host, so the number of disks limits their copies: those created
		// while the cluster had no other host, those of the catalog archive, and all in a cluster whose failure domain
		// is the disk.
		onDisks := row.SharesHosts || row.Archive || c.Cluster().SingleHost
		if onDisks {
			wanted = min(ableDisks, byTier)
		} else if row.Scheme().Coded() {
			// A coded volume needs all fragments. If there are too few hosts for that, compaction must move its records
			// away, so this check fails until it is empty. The exception is a volume that survives more losses with one
			// fragment on each remaining host (hosts - k) than replicas would (copies - 1). It stays, with its missing
			// members.
			wanted = row.Scheme().Fragments()
			copies := tier.Wanted(c.Cluster().Tiers, model.Tier(row.Tier), int(c.Cluster().ReplicationFactor))
			if len(able) < wanted && len(able)-row.Scheme().Data() >= copies {
				kept = wanted - len(able)
				wanted = len(able)
			}
		}
		switch {
		case row.Scheme().Coded() && row.Distinct((*messages.VolumeMember).GetVerified) < wanted:
			return false, fmt.Sprintf("volume %d lacks a fragment: %v", row.Id, row)
		// Repair has no source for such a volume, so nothing more is expected of it.
		case good == 0 && !row.Scheme().Coded() && s.mayBeGone(row):
		case len(hosts) < good && !onDisks:
			return false, fmt.Sprintf("volume %d has two copies on one machine: %v", row.Id, row)
		case good < wanted:
			return false, fmt.Sprintf("volume %d has %d good copies of %d: %v", row.Id, good, wanted, row)
		case len(row.Members) > good+kept:
			return false, fmt.Sprintf("volume %d has members that are no good copies: %v", row.Id, row)
		case good > wanted:
			return false, fmt.Sprintf("volume %d has %d copies instead of %d: %v", row.Id, good, wanted, row)
		}
	}
	return s.noExtraFiles(c)
}

// badOpenMember returns a member of an open volume whose disk is broken or has lost committed bytes, or "".
func (s *story) badOpenMember(row *messages.VolumeRow) string {
	if row.State != messages.VolumeState_OPEN || row.LiveBytes == 0 {
		return ""
	}
	for _, m := range row.Members {
		d := s.diskOf(m.Disk)
		// A disk that has lost committed bytes counts only if the volume has another member. The only copy has no
		// source from which to get them back.
		if d != nil && (d.faulty || (d.tampered && len(row.Members) > 1 && d.durableEnd(row.Id) < row.CommittedEnd)) {
			return m.Disk
		}
	}
	return ""
}

// mayBeGone reports whether the faults may have taken every copy.
func (s *story) mayBeGone(row *messages.VolumeRow) bool {
	remains := func(m *messages.VolumeMember) bool { return !s.diskOf(m.Disk).gone() }
	return !slices.ContainsFunc(row.Members, remains) || len(row.Lost) > 0 || s.unprotected[row.Id]
}

// noExtraFiles reports whether each copy on a disk belongs to a member in the catalog, and gives the reason if not. It
// also fails while a node is down, or while a disk that does not serve is still a member of a volume that repair could
// restore elsewhere.
func (s *story) noExtraFiles(c *rules.Catalog) (bool, string) {
	for _, d := range s.currentDisks() {
		if !d.host.node.Up() || d.host.data == nil {
			return false, string(d.host.name) + " is down"
		}
		if !d.serves() {
			for _, row := range c.Volumes() {
				if row.LiveBytes > 0 && row.MemberOn(d.id()) != nil && !s.mayBeGone(row) {
					return false, fmt.Sprintf("%s does not serve, and still has volume %d: %v", d.id(), row.Id, row)
				}
			}
			continue
		}
		for _, state := range d.volumes().States() {
			row, ok := c.Volume(uint64(state.ID))
			switch m := row.MemberOn(d.id()); {
			case !ok:
				return false, fmt.Sprintf("%s has a copy of volume %d, which is not in the catalog", d.id(), state.ID)
			case m == nil:
				return false, fmt.Sprintf("%s has a copy of volume %d and is no member", d.id(), state.ID)
			case s.unprotected[row.Id] && state.Damage != "": // the remains of the last copy may have no .meta file
			// Each membership has its own replica generation, so this file is left from an earlier one.
			case m.ReplicaGen != state.ReplicaGen:
				return false, fmt.Sprintf("%s has replica generation %d of volume %d, the row has %d", d.id(),
					state.ReplicaGen, state.ID, m.ReplicaGen)
			}
		}
	}
	return true, ""
}

// replicaOn returns the first member of a volume on any disk of a host, or nil.
func replicaOn(row *messages.VolumeRow, h *host) *messages.VolumeMember {
	for _, m := range row.GetMembers() {
		if messages.NodeOf(m.Disk) == string(h.name) {
			return m
		}
	}
	return nil
}

// checkSeparateNodes checks that writes never count a node twice. A sealed volume may move between the disks of a node.
func (s *story) checkSeparateNodes(row *messages.VolumeRow) {
	if row.SharesHosts {
		return // check_durability_test.go checks that receipts and the status say so
	}
	members := make(map[string]int)
	for _, m := range row.Members {
		node := messages.NodeOf(m.Disk)
		members[node]++
		// PerHost is 1, unless a coded scheme allows several fragments on the disks of one host.
		if members[node] > row.Scheme().PerHost() {
			s.violate("the open volume %d has %d members on %s: %v", row.Id, members[node], node, row)
		}
	}
}

// checkCopies waits until every volume is whole and compares the copies byte by byte.
func (s *story) checkCopies() {
	reason := ""
	began := s.world.Elapsed()
	next := time.Duration(0)
	if !s.world.RunUntil(func() bool {
		now := s.world.Elapsed()
		if now < next {
			return false
		}
		next = now + (now-began)/1000 // a check costs far more than an event
		var ok bool
		ok, reason = s.whole()
		return ok && s.catalogAt(0) != nil // wait while the catalog is reloading
	}, 10*time.Minute) {
		s.violate("the copies do not come to what they should be: %s", reason)
		return
	}
	c := s.master().catalog
	for _, row := range c.Volumes() {
		if row.State == messages.VolumeState_SEALED && row.SealedEnd > 0 && row.LiveBytes > 0 {
			s.compareCopies(row)
		}
	}
}

// compareCopies reads every copy of a volume up to its sealed end.
func (s *story) compareCopies(row *messages.VolumeRow) {
	if row.Scheme().Coded() {
		s.compareFragments(row)
		return
	}
	var first []byte
	for _, m := range row.Members {
		d := s.diskOf(m.Disk)
		if !d.serves() || !m.Verified {
			continue
		}
		got, _, err := d.volumes().ReadRaw(model.VolumeID(row.Id), 0, int(row.SealedEnd))
		if err != nil || uint64(len(got)) != row.SealedEnd {
			s.violate("%s is a whole copy of volume %d and has %d of %d bytes (%v)", m.Disk, row.Id, len(got),
				row.SealedEnd, err)
			continue
		}
		if first != nil && !bytes.Equal(first, got) {
			s.violate("two whole copies of volume %d differ", row.Id)
		}
		first = got
	}
}

// watchCopied calls see with the size of each piece of a volume that crosses the network from now on.
func (s *story) watchCopied(see func(bytes int)) {
	s.world.Tap(func(_, _ model.NodeID, message string, size int) {
		// A replica is copied with ReadVolume, whereas the rebuild of a fragment fetches the others with ReadExtent.
		fragment := s.params.Erasure && strings.HasSuffix(message, ".ReadExtentReply")
		if fragment || strings.HasSuffix(message, ".ReadVolumeReply") {
			see(size)
		}
	})
}
