package simtest

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
	"time"

	rules "tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file computes what files and the log really survive. It reads the disks and tries every loss, and so shares no
// code with cluster/durability.

// losses has the number of disks, hosts, racks and datacenters that may be lost. -1 means unavailable already.
type losses [4]int

const hostLevel = 1

var anyLoss = losses{model.MaxFragments, model.MaxFragments, model.MaxFragments, model.MaxFragments}

func (a losses) min(b losses) losses {
	return losses{min(a[0], b[0]), min(a[1], b[1]), min(a[2], b[2]), min(a[3], b[3])}
}

func (a losses) atLeast(b losses) bool { return a.min(b) == b }

// share is a replica or a fragment of a record, or a vote.
type share struct {
	disk    *disk
	piece   int  // shares with the same number replace each other
	intact  bool // the disk has the right bytes
	trusted bool // the catalog knows of no defect
}

func (s share) String() string {
	return fmt.Sprintf("%d@%s%s(intact=%t trusted=%t)", s.piece, s.disk.host.name, s.disk.path, s.intact, s.trusted)
}

// layout is the wanted number of shares, how many distinct ones are needed, and how many a host may have.
type layout struct{ shares, need, perHost int }

func layoutOf(tier uint32, scheme model.Scheme) layout {
	if scheme.Coded() {
		return layout{scheme.Fragments(), scheme.Data(), scheme.PerHost()}
	}
	return layout{4 - int(tier), 1, 1}
}

// shareSet is a record, or a set of voters. The latter has no extent and no volume.
type shareSet struct {
	layout layout
	shares []share
	extent *messages.Extent
	volume *messages.VolumeRow
}

func (s shareSet) String() string {
	if s.volume == nil {
		return fmt.Sprint(s.shares)
	}
	return fmt.Sprintf("volume %d %v %v %v", s.volume.GetId(), s.volume.GetState(), s.layout, s.shares)
}

// only returns the set with the shares that count.
func (s shareSet) only(counts func(share) bool) shareSet {
	s.shares = slices.DeleteFunc(slices.Clone(s.shares), func(one share) bool { return !counts(one) })
	return s
}

// pieces returns the number of distinct shares.
func (s shareSet) pieces() int {
	var seen uint
	for _, one := range s.shares {
		seen |= 1 << one.piece
	}
	return bits.OnesCount(seen)
}

// census has the records of each file by path, and the voters under theLog: one set, or two during a change.
type census map[string][]shareSet

const theLog = "the log"

// takeCensus reads all records of clients. The catalog only says where readers would search.
func (w *rackWorld) takeCensus() census {
	h := w.newest()
	all, conf := census{}, h.conf()
	for _, named := range allExtents(h.catalog) {
		if named.Tenant == clientTenant && named.Upload == 0 {
			all[named.Path] = append(all[named.Path], w.readShares(h.catalog, named.Extent))
		}
	}
	for _, voters := range [][]uint64{conf.Voters, conf.VotersOutgoing} {
		set := shareSet{layout: layout{len(voters), len(voters)/2 + 1, 1}}
		for i, voter := range w.a.hosts {
			if slices.Contains(voters, voter.data.Dir.Identity().RaftID) {
				set.shares = append(set.shares, share{voter.dataDir(), i, true, true})
			}
		}
		if len(voters) > 0 {
			all[theLog] = append(all[theLog], set)
		}
	}
	return all
}

func (w *rackWorld) readShares(c *rules.Catalog, e *messages.Extent) shareSet {
	row, _ := c.Volume(e.Volume)
	set := shareSet{layout: layoutOf(row.Tier, row.Scheme()), extent: e, volume: row}
	if row.SharesHosts || w.isSingleHost() {
		set.layout.perHost = set.layout.shares
	}
	name, record := fileOfVolume(row), make([]byte, e.RecordBytes)
	for i, m := range row.Members {
		one := share{disk: w.a.diskOf(m.Disk), piece: i, trusted: !m.Damaged && (m.Verified || m.Job == 0)}
		if row.Scheme().Coded() {
			one.piece = int(m.Fragment)
		}
		found := false
		if f, err := one.disk.FS().OpenReadOnly(name); err == nil {
			_, err = f.ReadAt(record, int64(e.Offset))
			found = f.Close() == nil && err == nil && binary.LittleEndian.Uint32(record[8:]) == e.HeaderCrc32C
		}
		// These records have one block, so the header ends with one checksum for each fragment.
		body := len(record) - int(row.Scheme().MemberBytes(e.BodyBytes))
		checksum := record[body-4*(row.Scheme().Fragments()-int(m.Fragment)):]
		one.intact = found && crcOf(record[body:]) == binary.LittleEndian.Uint32(checksum)
		if found || !one.disk.works() { // a follower may have missed it because of an undetected fault
			set.shares = append(set.shares, one)
		}
	}
	return set
}

// isSingleHost reports whether the disks of the only host are the failure domain.
func (w *rackWorld) isSingleHost() bool {
	return len(w.a.hosts) == 1 && w.newest().catalog.Cluster().Settings.AcrossDisks
}

func fileOfVolume(row *messages.VolumeRow) string {
	return fmt.Sprintf("volumes/t%d/%d.vol", row.Tier, row.Id)
}

func (d *disk) works() bool { return !d.gone() && !d.faulty }

// readable reports whether a share can really be used now.
func (s share) readable() bool { return s.intact && s.disk.works() }

// moveInFlight is how long after a host has joined or returned a move may end that was planned without it.
const moveInFlight = 2 * time.Second

// views returns two tests of a share, which differ while the cluster has yet to detect a fault or its end. A share is
// certain if it is readable and the log says so. It is possible unless it has a fault that the cluster has detected.
func (w *rackWorld) views() (certain, possible func(share) bool) {
	c, healthy, presumed := w.newest().catalog, map[*disk]bool{}, map[*disk]bool{}
	for _, h := range w.a.hosts {
		row, _ := c.Worker(string(h.name))
		if row.GetState() >= messages.WorkerState_UNREACHABLE {
			w.countsFrom[h] = forever
		} else {
			w.countsFrom[h] = min(w.countsFrom[h], w.now()+moveInFlight)
		}
		for _, d := range append([]*disk{h.dataDir()}, h.disks...) {
			if row != nil && (d.path == "" || row.Disk(d.id()).GetState() == messages.DiskState_DISK_HEALTHY) {
				healthy[d] = row.State == messages.WorkerState_HEALTHY && w.now() >= w.countsFrom[h]
				presumed[d] = !w.longDown(h) && row.State < messages.WorkerState_UNREACHABLE
			}
		}
	}
	return func(s share) bool { return s.readable() && s.trusted && healthy[s.disk] },
		func(s share) bool { return (s.intact || s.trusted) && (s.disk.works() || presumed[s.disk]) }
}

// longDown reports whether all nodes must know that a host is down, even if that is not in the log. The master waits
// five seconds for a report, and then announces the fault.
func (w *rackWorld) longDown(h *host) bool { return h.gone && w.now()-w.stoppedAt[h] > 6*time.Second }

// domain returns the name of a disk's failure domain, as what-if takes it. A data directory without content is only
// lost with its host, and has no name at the level of disks.
func (w *rackWorld) domain(d *disk, level int) string {
	if level > 0 {
		return w.domains[d.host][level]
	}
	if d.path == "" && len(d.host.mounts) > 0 {
		return ""
	}
	return "disk:" + d.id()
}

// survives returns what the weakest of some sets survives with the shares that count.
func (w *rackWorld) survives(counts func(share) bool, sets ...shareSet) losses {
	least := anyLoss
	for _, set := range sets {
		key := append(make([]byte, 0, 128), byte(set.layout.need))
		for _, s := range set.shares {
			if counts(s) {
				key = append(append(key, byte(s.piece), byte(s.disk.host.number)), s.disk.path...)
			}
		}
		result, ok := w.tried[string(key)]
		if !ok {
			result = w.tryLosses(set.layout.need, set.only(counts).shares)
			w.tried[string(key)] = result
		}
		least = least.min(result)
	}
	return least
}

// tryLosses tries all subsets of the domains of each level.
func (w *rackWorld) tryLosses(need int, shares []share) losses {
	result := anyLoss
	for level := range result {
		names, bitOf := make([]string, 0, 16), make([]uint, len(shares))
		for i, s := range shares {
			if name := w.domain(s.disk, level); name != "" {
				if !slices.Contains(names, name) {
					names = append(names, name)
				}
				bitOf[i] = 1 << slices.Index(names, name)
			}
		}
		for lost := range uint(1) << len(names) {
			var left uint
			for i, s := range shares {
				if lost&bitOf[i] == 0 {
					left |= 1 << s.piece
				}
			}
			if bits.OnesCount(left) < need {
				result[level] = min(result[level], bits.OnesCount(lost)-1)
			}
		}
	}
	return result
}

// placements tries every way to put as many shares of a layout as fit on some disks, which are ordered by host. It
// returns that number and the distinct results, the best last: by datacenters, then racks, hosts and disks.
func (w *rackWorld) placements(l layout, disks []*disk) (fit int, results []losses) {
	if w.isSingleHost() {
		l.perHost = l.shares
	}
	var places []*disk
	key := fmt.Sprint(l)
	for i, d := range disks {
		if i < l.perHost || disks[i-l.perHost].host != d.host {
			places, key = append(places, d), key+d.id()
		}
	}
	fit = min(l.shares, len(places))
	if known, ok := w.placed[key]; ok {
		return fit, known
	}
	var extend func(shares []share, from int)
	extend = func(shares []share, from int) {
		if len(shares) == fit {
			results = append(results, w.tryLosses(l.need, shares))
			return
		}
		for i := from; i < len(places); i++ {
			if i == from || places[i].host != places[i-1].host { // the disks of a host are equivalent
				extend(append(shares, share{disk: places[i], piece: len(shares)}), i+1)
			}
		}
	}
	extend(nil, 0)
	slices.SortFunc(results, func(a, b losses) int {
		return slices.Compare([]int{a[3], a[2], a[1], a[0]}, []int{b[3], b[2], b[1], b[0]})
	})
	w.placed[key] = slices.Compact(results)
	return fit, w.placed[key]
}
