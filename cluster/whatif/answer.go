package whatif

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

const (
	// maxVolumes limits the unreadable volumes of each tier whose files are counted.
	maxVolumes = 1024
	// assumedBytesPerSecond is the rate at which one host receives repaired copies: a hard disk, or 1 Gbit/s.
	assumedBytesPerSecond = 100 << 20
)

// Answer reads all volumes once, and returns the reply without its files; see Files.
func (s *Scenario) Answer(volumes map[uint64]*messages.VolumeRow) *messages.WhatIfReply {
	r := &messages.WhatIfReply{Total: &messages.LossEffect{Writable: true}}
	var unreadable [len(model.Tiers)][]uint64
	var repairs [len(model.Tiers)]repair
	for i := range model.Tiers {
		r.Tiers = append(r.Tiers, &messages.LossEffect{})
		repairs[i] = newRepair()
	}
	var remain []*disk
	for row, disks := range s.locateAll(volumes) { // sums, and lists that are sorted below
		remain = remain[:0]
		i := row.Tier - 1
		// have counts the remaining replicas, or the distinct remaining fragments of a coded volume. The callback also
		// collects their disks in remain.
		have := row.Distinct(func(m *messages.VolumeMember) bool {
			d := disks[slices.Index(row.Members, m)]
			if d == nil || !s.Holds(row, m) {
				return false
			}
			remain = append(remain, d)
			return true
		})
		wanted := tier.WantedOf(row, s.Cluster.Tiers, int(s.Cluster.ReplicationFactor))
		switch {
		// Data is the number of members that a read needs: 1 with replicas.
		case have < row.Scheme().Data():
			unreadable[i] = append(unreadable[i], row.Id)
			r.Tiers[i].UnreadableBytes += uint64(max(0, row.ContentBytes))
		case have < wanted:
			shape := durability.ShapeOf(row.Scheme(), wanted).By(durability.DomainOf(s.Cluster, row))
			repairs[i].add(row, shape, wanted-have, remain)
		}
	}
	all := newRepair()
	for i, t := range model.Tiers {
		slices.Sort(unreadable[i])
		r.Volumes = append(r.Volumes, unreadable[i][:min(len(unreadable[i]), maxVolumes)]...)
		r.Partial = r.Partial || len(unreadable[i]) > maxVolumes
		why := s.whyUnwritable(t)
		if why != "" && !slices.Contains(r.Reasons, why) {
			r.Reasons = append(r.Reasons, why)
		}
		r.Tiers[i].Writable = why == ""
		r.Total.Writable = r.Total.Writable && why == ""
		r.Total.UnreadableBytes += r.Tiers[i].UnreadableBytes
		s.forecast(repairs[i], r.Tiers[i])
		all.merge(repairs[i])
	}
	if why := s.forecast(all, r.Total); why != "" {
		r.Reasons = append(r.Reasons, why)
	}
	return r
}

// locateAll yields the volumes with live content in any order, each with the disks of its members, nil for a lost one.
// The slice of disks is reused.
//
// The several passes serve only speed. A row, its members and their names are scattered in memory, so it follows one
// kind of pointer at a time for a batch of rows, and the cache misses overlap.
func (s *Scenario) locateAll(volumes map[uint64]*messages.VolumeRow) iter.Seq2[*messages.VolumeRow, []*disk] {
	all := slices.AppendSeq(make([]*messages.VolumeRow, 0, len(volumes)), maps.Values(volumes))
	return func(yield func(*messages.VolumeRow, []*disk) bool) {
		var members []*messages.VolumeMember
		var ids []string
		var text []byte
		var disks []*disk
		for rows := range slices.Chunk(all, 128) {
			rows = slices.DeleteFunc(rows,
				func(row *messages.VolumeRow) bool { return row.LiveBytes <= 0 || !model.Tier(row.Tier).Valid() })
			members = members[:0]
			ids = ids[:0]
			text = text[:0]
			for _, row := range rows {
				members = append(members, row.Members...)
			}
			for _, m := range members {
				ids = append(ids, m.Disk)
			}
			for _, id := range ids {
				text = append(text, id...)
			}
			rest := text
			for _, row := range rows {
				disks = disks[:0]
				for _, m := range row.Members {
					disks = append(disks, s.disks[string(rest[:len(m.Disk)])])
					rest = rest[len(m.Disk):]
				}
				if !yield(row, disks) {
					return
				}
			}
		}
	}
}

func (s *Scenario) whyUnwritable(t model.Tier) string {
	why := cmp.Or(s.WhyNoQuorum(), s.WhyTooFewHosts(t))
	if why == "" && t == model.TierCritical && s.LacksStandby() {
		return "tier 1 would take no writes until another node is the standby"
	}
	return why
}

// repair sums up the members that readable volumes lack.
type repair struct {
	bytes  uint64
	shapes map[durability.Shape]bool
	// A host can take at most perHost-barred[host] of the bytes, because of the members that it has already.
	perHost uint64
	barred  map[string]uint64
}

func newRepair() repair {
	return repair{shapes: make(map[durability.Shape]bool), barred: make(map[string]uint64)}
}

// add counts the missing members of one volume. remain has the disks of those that are left.
func (r *repair) add(row *messages.VolumeRow, shape durability.Shape, missing int, remain []*disk) {
	length := max(row.SealedEnd, row.CommittedEnd)
	most := min(missing, shape.PerHost)
	r.bytes += uint64(missing) * length
	r.perHost += uint64(most) * length
	r.shapes[shape] = true
	for i, d := range remain {
		free := shape.PerHost // on its host, without this member and the later ones
		for _, earlier := range remain[:i] {
			if earlier.Host == d.Host {
				free--
			}
		}
		// perHost assumes that each host takes most members. This member leaves its host room for one less.
		if free > 0 && free <= most {
			r.barred[d.Host] += length
		}
	}
}

func (r *repair) merge(other repair) {
	r.bytes += other.bytes
	r.perHost += other.perHost
	maps.Copy(r.shapes, other.shapes)
	for host, bytes := range other.barred { // sums: the order does not matter
		r.barred[host] += bytes
	}
}

// TooLittleSpace begins the reason of a repair that has enough hosts, but not enough space.
const TooLittleSpace = "the remaining hosts have too little space"

// forecast sets the figures of a repair, and returns why it would not fit, or "".
func (s *Scenario) forecast(r repair, e *messages.LossEffect) string {
	var targets durability.Topology
	takes := make(map[string]uint64) // by host
	for id, d := range s.disks {     // a set and sums: the order does not matter
		if d.takesData {
			targets.Add(d.Location)
			takes[d.Host] = min(takes[d.Host]+s.Disks[id].GetReport().GetWritableBytes(), r.perHost-r.barred[d.Host])
		}
	}
	var room, receivers uint64
	for _, bytes := range takes { // sums: the order does not matter
		room += bytes
		// This counts the hosts that can take anything. They receive in parallel.
		receivers += min(bytes, 1)
	}
	settings := s.Cluster.GetSettings()
	// In both settings, 0 means no limit.
	each := min(assumedBytesPerSecond, cmp.Or(settings.GetNodeBackgroundBytesPerSecond(), math.MaxUint64))
	rate := min(each*max(receivers, 1), cmp.Or(settings.GetBackgroundBytesPerSecond(), math.MaxUint64))
	e.RepairBytes = r.bytes
	e.RepairSeconds = float64(r.bytes) / float64(rate)
	for shape := range r.shapes { // any of them: the order does not matter
		if !targets.Fits(shape) {
			return "too few hosts or disks would remain to restore all copies"
		}
	}
	if room < r.bytes {
		return fmt.Sprintf("%s to restore all copies: %d MiB are missing", TooLittleSpace, (r.bytes-room)>>20+1)
	}
	e.RepairFits = true
	return ""
}
