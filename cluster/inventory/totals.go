package inventory

import (
	"cmp"
	"maps"
	"slices"

	"tiercel/cluster/compaction"
	"tiercel/cluster/durability"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// Share is what one volume adds to the Totals.
type Share struct {
	class      class
	liveBytes  int64 // 0 if it is retiring
	rawBytes   int64
	unverified int32 // 0 if it is retiring
	awaitsScan bool
	unreadable bool
	sharing    bool // VolumeRow.SharesHosts
	content    contentShare
	risk       risk
}

// Unreadable reports whether the volume is damaged, stranded, or lost in whole or in part. Stranded means that it
// cannot be read until a worker that is down returns.
func (s Share) Unreadable() bool { return s.unreadable }

// class groups the volumes whose sums are reported together.
type class struct {
	tier, verified, erasure uint32
	content                 messages.ContentState // of the live data; zero if all of it can be read
}

// Disk is what a share depends on, besides its volume.
type Disk struct {
	durability.Location
	State messages.WorkerState // for readers
	Works bool
}

// DiskOf describes a disk by the row of its worker, which may be nil.
func DiskOf(disk string, w *messages.WorkerRow) Disk {
	return Disk{durability.LocationOf(disk, w), w.ReadState(disk), durability.Works(disk, w)}
}

// ShareOf returns the share of a volume.
func ShareOf(row *messages.VolumeRow, disks func(id string) Disk) Share {
	state := func(disk string) messages.WorkerState { return disks(disk).State }
	survives := durability.OfVolume(row, func(id string) (durability.Location, bool) {
		d := disks(id)
		return d.Location, d.Works
	})
	s := Share{
		class: class{tier: row.Tier, erasure: row.Erasure}, rawBytes: int64(row.CommittedEnd) * int64(len(row.Members)),
		awaitsScan: row.AwaitsScan(), content: contentOf(row, survives[durability.Host]), risk: riskOf(row, survives),
		sharing: row.SharesHosts,
	}
	// A copy on a decommissioned worker is neither verified nor awaiting verification: it counts as absent.
	counts := func(m *messages.VolumeMember) bool { return state(m.Disk) != messages.WorkerState_DECOMMISSIONED }
	for _, m := range row.Members {
		if !m.GetVerified() && counts(m) && row.State != messages.VolumeState_RETIRING {
			s.unverified++
		}
	}
	if row.State != messages.VolumeState_RETIRING {
		s.liveBytes = max(0, row.LiveBytes)
	}
	verified := func(m *messages.VolumeMember) bool { return m.Verified && counts(m) }
	s.class.verified = uint32(row.Distinct(verified))
	if !row.Scheme().Coded() { // replicas in one failure domain count once
		anywhere := func(id string) (durability.Location, bool) { return disks(id).Location, true }
		holds := func(_ *messages.VolumeRow, m *messages.VolumeMember) bool { return verified(m) }
		// Replicas in n domains survive the loss of n-1, so adding 1 gives the number of domains.
		s.class.verified = uint32(1 + durability.OfMembers(row, anywhere, holds)[durability.Counted(row)])
	}
	stands := replication.AvailabilityOf(row, state)
	damaged := compaction.Damaged(row)
	s.unreadable = damaged || stands.Lost || stands.Stranded
	switch {
	case row.LiveBytes <= 0:
	case damaged:
		s.class.content = messages.ContentState_CONTENT_DAMAGED
	case stands.Lost:
		s.class.content = messages.ContentState_CONTENT_LOST
	case stands.Stranded:
		s.class.content = messages.ContentState_CONTENT_STRANDED
	}
	return s
}

// Totals sums the shares of volumes. The zero value is empty.
type Totals struct {
	classes                          map[class]classSum
	rawBytes, unverified, awaitsScan int64
	sharing                          int64
	content                          contentTotals
	risks                            map[risk]int64 // volumes
}

type classSum struct{ volumes, liveBytes int64 }

// Add adds a share (sign 1), or subtracts it (sign -1).
func (t *Totals) Add(s Share, sign int64) {
	t.content.add(s.content, sign)
	t.rawBytes += sign * s.rawBytes
	t.unverified += sign * int64(s.unverified)
	if s.awaitsScan {
		t.awaitsScan += sign
	}
	if s.sharing {
		t.sharing += sign
	}
	if t.classes == nil {
		t.classes = make(map[class]classSum)
		t.risks = make(map[risk]int64)
	}
	store(t.risks, s.risk, t.risks[s.risk]+sign)
	sum := t.classes[s.class]
	if t.classes[s.class] = (classSum{sum.volumes + sign, sum.liveBytes + sign*s.liveBytes}); sum.volumes+sign == 0 {
		delete(t.classes, s.class)
	}
}

// Message returns the totals, and how many copies each disk and each of the nodes has.
func (t *Totals) Message(nodes []string, byDisk ByDisk) *messages.VolumeTotals {
	m := &messages.VolumeTotals{
		RawBytes: t.rawBytes, UnverifiedCopies: t.unverified, AwaitScan: t.awaitsScan, SharingHosts: t.sharing,
		ByWorker: make([]uint64, len(nodes)), ByDisk: make(map[string]uint64, len(byDisk)),
	}
	t.content.fill(m)
	m.Survives = t.weakest()
	byNode := make(map[string]uint64, len(nodes))
	for disk, ids := range byDisk { // sums: the order does not matter
		m.ByDisk[disk] = uint64(len(ids))
		byNode[messages.NodeOf(disk)] += uint64(len(ids))
	}
	for i, node := range nodes {
		m.ByWorker[i] = byNode[node]
	}
	for _, c := range slices.SortedFunc(maps.Keys(t.classes), func(a, b class) int {
		return cmp.Or(cmp.Compare(a.tier, b.tier), cmp.Compare(a.verified, b.verified), int(a.content-b.content),
			cmp.Compare(a.erasure, b.erasure))
	}) {
		m.Classes = append(m.Classes, &messages.VolumeTotals_Class{
			Tier: c.tier, VerifiedCopies: c.verified, Content: c.content, LiveBytes: t.classes[c].liveBytes,
			Erasure: c.erasure,
		})
	}
	return m
}
