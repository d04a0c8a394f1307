package compaction

import (
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// StabilityRule selects the stable volumes, which are those that compaction need not look at: sealed, intact, too large
// to merge, and with too little dead content even if their disks need space. It sums up what they, and the Surplus, add
// to a Report and to the Needs.
type StabilityRule struct {
	deadShare        float64
	mergeBelow       uint64
	purge            Purge
	evictable        bool
	backups, lasting []*messages.BackupPin
	short            map[string]bool
	hosts            hosts

	backlog                backlog
	dead, freeable, pinned int64
	unpurged               int64            // volumes
	byBackup               []int64          // parallel to backups
	freeing                map[string]int64 // by disk, what ordinary compaction will free
}

// NewStabilityRule returns the rule for the settings and backups of s. It knows of no disk that is short of space yet.
func NewStabilityRule(s *Space) *StabilityRule {
	return &StabilityRule{
		deadShare: DeadShareOf(s.Settings), mergeBelow: s.Settings.GetMergeBelowBytes(), evictable: s.Evictable,
		backups: s.Backups, lasting: s.lasting(), short: make(map[string]bool), byBackup: make([]int64, len(s.Backups)),
		freeing: make(map[string]int64), hosts: s.hosts, backlog: backlog{bytes: make(map[form]int64)},
		purge: PurgeOf(s.Settings),
	}
}

// Fits reports whether the settings, backups and hosts of s still give the same rule. A nil rule fits nothing.
func (r *StabilityRule) Fits(s *Space) bool {
	same := func(a, b *messages.BackupPin) bool {
		return a.Id == b.Id && a.Snapshot == b.Snapshot && a.VolumesBelow == b.VolumesBelow
	}
	return r != nil && r.deadShare == DeadShareOf(s.Settings) && r.mergeBelow == s.Settings.GetMergeBelowBytes() &&
		r.purge == PurgeOf(s.Settings) && r.evictable == s.Evictable && slices.EqualFunc(r.backups, s.Backups, same) &&
		slices.EqualFunc(r.lasting, s.lasting(), same) && durability.SameDomains(r.hosts.cluster, s.hosts.cluster) &&
		samePlaces(&r.hosts.staying, &s.hosts.staying) && samePlaces(&r.hosts.owned, &s.hosts.owned) &&
		!slices.ContainsFunc(model.Tiers[:], func(t model.Tier) bool { return r.hosts.copies(t) != s.hosts.copies(t) })
}

// samePlaces reports whether the same schemes fit on two sets of disks. It compares how many members of the widest
// volume they can hold, which also answers that for all narrower ones.
func samePlaces(a, b *durability.Topology) bool {
	for perHost := 1; perHost <= model.MaxParityFragments; perHost++ {
		if s := (durability.Shape{Members: model.MaxFragments, PerHost: perHost}); a.Places(s) != b.Places(s) {
			return false
		}
	}
	byDisk := durability.Shape{Members: model.MaxFragments}.By(durability.Disk)
	return a.Places(byDisk) == b.Places(byDisk)
}

// UpdateDisks takes the disks of s, and returns the disks whose volumes must be checked again.
func (r *StabilityRule) UpdateDisks(s *Space, disks []string) (changed []string) {
	for _, disk := range disks {
		if short := s.Short(disk); short != r.short[disk] {
			r.short[disk] = short
			changed = append(changed, disk)
		}
	}
	r.hosts = s.hosts
	return changed
}

// IsStable reports whether a volume needs no attention.
func (r *StabilityRule) IsStable(row *messages.VolumeRow) bool {
	unverified := func(m *messages.VolumeMember) bool { return !m.Whole() } // the volume may come to need salvage
	// A short disk may come under high pressure without a new check of its volumes, so they are judged by that.
	pressure := NoPressure
	if onShortDisk(row, func(disk string) bool { return r.short[disk] }) {
		pressure = HighPressure
	}
	return row.State == messages.VolumeState_SEALED && row.LiveBytes > 0 && !small(row, r.mergeBelow) &&
		!pressure.worthCompacting(row, length(row), r.deadShare) && !slices.ContainsFunc(row.Members, unverified) &&
		len(row.ConvertBytes) == 0 && r.hosts.unfit(row) == "" && !r.purge.Awaits(row)
}

// With a large backlog, a round plans only for a sample of it. Redis chooses keys for eviction in the same way.
const (
	// Candidates is how many volumes of each group stay due for the next round.
	Candidates = MaxDead
	// Resumed is how many postponed volumes join them in each round.
	Resumed = 512
)

// group has volumes that compete for the same work. Volumes of one group cannot displace those of another.
type group struct {
	level             level
	pressure          Pressure
	mergeable, pinned bool
}

// Surplus returns the intact, sealed volumes that can be postponed. It leaves out the Candidates: the volumes of each
// group that have the most dead content, and can be compacted now or soon. movable has the rows that Plan gets.
func (s *Space) Surplus(movable []*messages.VolumeRow) []*messages.VolumeRow {
	lasting := s.lasting()
	below := s.Settings.GetMergeBelowBytes()
	// Movable has left out the volumes that backups hold. Those whose pins all expire soon compete, too.
	soon := slices.DeleteFunc(slices.Clone(s.Rows), func(row *messages.VolumeRow) bool {
		return !Pinned(s.Backups, row) || Pinned(lasting, row)
	})
	kept := make(map[group]int)
	stays := make(map[uint64]bool)
	// A level is a form and a depth of merging. Volumes that Plan would skip take no place among the Candidates.
	for _, row := range slices.SortedStableFunc(slices.Values(slices.Concat(movable, soon)), deadestFirst) {
		g := group{levelOf(row), s.Pressure(row), mergeable(row, below), Pinned(s.Backups, row)}
		if kept[g] < Candidates && row.State == messages.VolumeState_SEALED && !row.AwaitsScan() &&
			(row.LiveBytes <= 0 || readable(row)) {
			kept[g]++
			stays[row.Id] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(s.Rows), func(row *messages.VolumeRow) bool {
		return stays[row.Id] || row.State != messages.VolumeState_SEALED || s.NeedsSalvage(row)
	})
}

// Count adds a stable volume to the sums, or subtracts it. Postponed volumes are counted, too. Only those can await a
// purge or a conversion.
func (r *StabilityRule) Count(row *messages.VolumeRow, sign int64) {
	dead := sign * int64(deadInCopies(row))
	r.dead += dead
	if r.purge.Awaits(row) {
		r.unpurged += sign
	}
	r.backlog.count(row, sign)
	r.freeable += sign * int64(freeableBytes(row, r.evictable, r.lasting))
	if Pinned(r.backups, row) {
		r.pinned += dead
	} else if willBeFreed(row, LowPressure, r.deadShare) {
		for _, m := range row.Members {
			r.freeing[m.Disk] += sign * int64(deadBytes(row))
		}
	}
	for i, b := range r.backups {
		if Holds(b, row) {
			r.byBackup[i] += dead
		}
	}
}
