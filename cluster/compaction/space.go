package compaction

import (
	"cmp"
	"maps"
	"slices"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// Space is what decides which dead space can be freed, and which must be.
type Space struct {
	Rows            []*messages.VolumeRow // all volumes, except those that Stable has counted
	Stable          *StabilityRule        // may be nil; it must fit the fields below
	Settings        *messages.Settings
	Backups         []*messages.BackupPin
	RunningMs       uint64 // the expiry clock
	ExpiredSnapshot uint64 // as in the ClusterRow
	Evictable       bool   // a lifecycle rule allows to evict some files
	// HighPressure has the disks that stay short of space after ordinary compaction and eviction.
	HighPressure map[string]bool
	// Maintenance has the disks whose hosts are in maintenance.
	Maintenance map[string]bool
	// Offline has the disks that have not reported lately, are missing, or fail reads.
	Offline    map[string]bool
	anyOffline bool
	// Failed has the disks that have failed, but still report.
	Failed map[string]bool
	// Awaited has the sound disks of the workers that are not decommissioned and have not left. Repairing is true while
	// a job restores missing copies.
	Awaited   map[string]bool
	Repairing bool
	// JobWaits is true while a job AwaitsSpace.
	JobWaits bool
	// Readers has the pins of readers on emptied volumes, by node.
	Readers map[string][]*messages.ReaderPin
	Disks   map[string]*messages.DiskView // by id
	hosts   hosts
	broken  map[string]bool // disks that have failed or are gone
}

// capacity returns the report of a disk, or nil if it is broken. Nothing is evicted or compacted to make room there.
func (s *Space) capacity(disk string) *messages.CapacityReport {
	if s.broken[disk] {
		return nil
	}
	return s.Disks[disk].GetReport()
}

// shortfall returns how many bytes a disk would still be short of after freeing some. A negative amount adds content.
func (s *Space) shortfall(disk string, freeing int64) uint64 {
	return placement.Shortfall(s.capacity(disk), s.Settings.GetFullUsedShare(), freeing)
}

// Short reports whether a disk is short of space, for clients or for a job.
func (s *Space) Short(disk string) bool { return s.shortfall(disk, 0) > 0 || s.BlocksJob(disk) }

// BlocksJob reports whether a job may be waiting for room on a disk. The compactor puts such a disk under HighPressure.
// Otherwise the job could wait forever for the records that it has replaced itself. No file is evicted for a job.
func (s *Space) BlocksJob(disk string) bool { return s.JobWaits && s.crowded(disk) }

// AwaitsSpace reports whether a tier move or a rewrite waits for space.
func AwaitsSpace(j *messages.JobRow) bool {
	return j.State == messages.JobState_RUNNING && j.Walk.GetAwaitsSpace()
}

// Movable returns the rows that Plan should look at. It leaves out stranded volumes, the emptied ones that pins hold,
// and most sealed volumes that a backup holds: to compact them takes more space until the backup expires.
func (s *Space) Movable() []*messages.VolumeRow {
	read := s.read()
	return slices.DeleteFunc(slices.Clone(s.Rows), func(row *messages.VolumeRow) bool {
		// A pinned, emptied volume has no work left, but Plan would count it against MaxDead.
		if Emptied(row) {
			return read[row.Id] || Pinned(s.Backups, row)
		}
		return s.stranded(row) || (row.State == messages.VolumeState_SEALED && !s.atRisk(row) &&
			((Pinned(s.Backups, row) && !s.overdue(row)) || s.awaitsMaintenance(row) || s.awaitsRepair(row)))
	})
}

// atRisk reports whether the records of a volume must move, because repair cannot restore it.
func (s *Space) atRisk(row *messages.VolumeRow) bool {
	return s.NeedsSalvage(row) || s.hosts.unfit(row) != ""
}

// Urgent reports whether the compaction of a volume must not wait for its conversion.
func (s *Space) Urgent(row *messages.VolumeRow) bool {
	return s.atRisk(row) || s.Pressure(row) > NoPressure
}

// awaitsMaintenance reports whether the content of a volume stays in place until a maintenance ends. To move it would
// cause the traffic that maintenance avoids, and its new volume may have fewer copies. A lack of space comes first.
func (s *Space) awaitsMaintenance(row *messages.VolumeRow) bool {
	planned := func(m *messages.VolumeMember) bool { return s.Maintenance[m.Disk] }
	return row.LiveBytes > 0 && slices.ContainsFunc(row.Members, planned) && s.Pressure(row) == NoPressure
}

// awaitsRepair reports whether a volume must not be merged yet, because copies are being restored or it lacks one.
// Repair sends one copy where a merge sends all, and both would move the same bytes concurrently.
func (s *Space) awaitsRepair(row *messages.VolumeRow) bool {
	missing := func(m *messages.VolumeMember) bool {
		return s.Awaited[m.Disk] && ((!m.Verified && !m.Damaged) || !s.Disks[m.Disk].GetReached())
	}
	// A volume with enough dead content is compacted all the same. Only one that would merely be merged waits.
	return (s.Repairing || slices.ContainsFunc(row.Members, missing)) && !s.freeable(row, s.Pressure(row))
}

// RestoresCopies reports whether a job is replacing the copies of a lost disk.
// A job with blockers or quarantined items counts only while it has a copy in progress, so that a stuck job does not
// stop merges and conversion indefinitely.
func RestoresCopies(j *messages.JobRow) bool {
	return (j.Kind == messages.JobKind_REPAIR || j.Kind == messages.JobKind_EVACUATION) &&
		j.State == messages.JobState_RUNNING && (len(j.Blockers)+len(j.Quarantined) == 0 || j.PartialBytes > 0)
}

// overdue reports whether a volume should be compacted although a backup holds it. An earlier backup has held it, too,
// so backups overlap and it may never be free of them. Its disks must have room for both copies. The room is tested for
// MaxRetiring such volumes, which is how many may be compacted concurrently.
func (s *Space) overdue(row *messages.VolumeRow) bool {
	// ExpiredSnapshot is the log index of the newest backup that has ended.
	return row.LiveBytes > 0 && row.CreatedAt <= s.ExpiredSnapshot &&
		!onShortDisk(row, func(disk string) bool { return s.shortfall(disk, -MaxRetiring*row.LiveBytes) > 0 })
}

// read returns the volumes that readers have pinned.
func (s *Space) read() map[uint64]bool {
	read := make(map[uint64]bool)
	for _, pins := range s.Readers { // a set: the order does not matter
		for _, pin := range pins {
			for _, id := range pin.Volumes {
				read[id] = true
			}
		}
	}
	return read
}

// deadBytes returns the bytes of one copy of a volume that nothing refers to.
func deadBytes(row *messages.VolumeRow) uint64 {
	return uint64(max(0, int64(length(row))-row.LiveBytes))
}

// Pressure returns the highest pressure on the disks of a volume.
func (s *Space) Pressure(row *messages.VolumeRow) Pressure {
	switch {
	case onShortDisk(row, func(disk string) bool { return s.HighPressure[disk] }):
		return HighPressure
	case onShortDisk(row, s.Short):
		return LowPressure
	}
	return NoPressure
}

// freeable reports whether a volume will be compacted under this pressure, unless a pin holds it.
func (s *Space) freeable(row *messages.VolumeRow, pressure Pressure) bool {
	if row.State == messages.VolumeState_OPEN {
		var disk uint64
		for _, m := range row.Members {
			disk = max(disk, s.Disks[m.Disk].GetReport().GetTotalBytes())
		}
		return SealToReclaim(row, row.CommittedEnd, disk, s.Settings, pressure)
	}
	return willBeFreed(row, pressure, DeadShareOf(s.Settings))
}

// willBeFreed is freeable for a volume that is not open.
func willBeFreed(row *messages.VolumeRow, pressure Pressure, share float64) bool {
	return row.LiveBytes == 0 || (len(row.Lost) == 0 && !Damaged(row) &&
		(row.State == messages.VolumeState_RETIRING || pressure.worthCompacting(row, length(row), share)))
}

// Needs returns the disks that stay short of space after ordinary compaction, in the given order, and how many
// bytes should be freed on each: by eviction if possible, else by compacting volumes with less dead content.
func (s *Space) Needs(disks []string) (needs []*messages.Evict_Need) {
	freeing := make(map[string]int64)
	read := s.read()
	if s.Stable != nil {
		maps.Copy(freeing, s.Stable.freeing)
	}
	for _, row := range s.Rows {
		// Only what compaction frees under LowPressure is subtracted from the need of a disk.
		if !s.freeable(row, LowPressure) || Pinned(s.Backups, row) || s.lacksTarget(row) {
			continue
		}
		for _, m := range row.Members {
			// A download will end. It is no reason to evict more files, unless tier 1 is about to be rejected.
			d := s.Disks[m.Disk].GetReport()
			if !read[row.Id] || (d != nil && placement.Room(d, s.Settings.GetFullUsedShare(),
				model.TierCritical) >= int64(placement.RoomForVolume(d.TotalBytes))) {
				freeing[m.Disk] += int64(deadBytes(row))
			}
		}
	}
	for _, disk := range disks {
		if bytes := s.shortfall(disk, freeing[disk]); bytes > 0 {
			needs = append(needs, &messages.Evict_Need{Disk: disk, Bytes: bytes})
		}
	}
	return needs
}

// maxReportedPins limits the pins of a report, which is a part of every announcement of the master.
const maxReportedPins = 16

// soonMs is how long a write may wait for the pin of a backup to expire.
const soonMs = 20_000

// lasting returns the backups that do not expire soon.
func (s *Space) lasting() []*messages.BackupPin {
	return slices.DeleteFunc(slices.Clone(s.Backups), func(b *messages.BackupPin) bool {
		return b.ExpiresAtMs <= s.RunningMs+soonMs
	})
}

func deadInCopies(row *messages.VolumeRow) uint64 { return deadBytes(row) * uint64(len(row.Members)) }

// freeableBytes returns what compaction and eviction could soon free in all copies of a volume.
func freeableBytes(row *messages.VolumeRow, evictable bool, lasting []*messages.BackupPin) uint64 {
	switch {
	// Live files of tier 3 can be evicted, and an eviction ends the hold of backups on the volume (see Holds).
	case evictable && row.Tier == uint32(model.TierRebuildable):
		return deadInCopies(row) + uint64(row.LiveBytes)*uint64(len(row.Members))
	case Pinned(lasting, row):
		return 0
	}
	return deadInCopies(row)
}

// Report sums up the dead space, and the pins that hold some of it.
func (s *Space) Report() *messages.SpaceReport {
	r := &messages.SpaceReport{}
	read := s.read()
	// Squeezed is the report's name for HighPressure. ByKind has one entry for each kind of pin, at the index kind-1.
	r.Squeezed = slices.Sorted(maps.Keys(s.HighPressure))
	for kind := messages.PinKind_PIN_DOWNLOAD; kind <= messages.PinKind_PIN_REPLAY; kind++ {
		r.ByKind = append(r.ByKind, &messages.SpaceReport_Pin{Kind: kind})
	}
	lasting := s.lasting()
	stable := s.Stable
	if stable == nil {
		stable = NewStabilityRule(s)
	}
	// The sums start with the stable and postponed volumes, which Rows lacks. Only backups pin those.
	r.DeadBytes = uint64(stable.dead)
	r.FreeableBytes = uint64(stable.freeable)
	r.PinnedBytes = uint64(stable.pinned)
	r.ByKind[messages.PinKind_PIN_BACKUP-1].Bytes = uint64(stable.pinned)
	if stable.purge != 0 {
		r.UnpurgedVolumes = new(uint64(stable.unpurged))
	}
	dead := make(map[uint64]uint64)
	// Each pin shows all the dead bytes that it holds, but a volume counts only once for each kind of pin.
	counted := make(map[[2]uint64]bool)
	hold := func(pin *messages.SpaceReport_Pin, volume uint64) {
		pin.Bytes += dead[volume]
		if key := [2]uint64{uint64(pin.Kind), volume}; !counted[key] && pin.Kind > 0 && int(pin.Kind) <= len(r.ByKind) {
			counted[key] = true
			r.ByKind[pin.Kind-1].Bytes += dead[volume]
		}
	}
	for _, row := range s.Rows {
		if stable.purge.Awaits(row) {
			*r.UnpurgedVolumes++
		}
		dead[row.Id] = deadInCopies(row)
		r.FreeableBytes += freeableBytes(row, s.Evictable, lasting)
		// Unpinning and Reclaiming say that a disk which is short of space may get room soon, so that writes can wait.
		wanted := s.freeable(row, HighPressure) && onShortDisk(row, s.Short)
		r.DeadBytes += dead[row.Id]
		if read[row.Id] || Pinned(s.Backups, row) {
			r.PinnedBytes += dead[row.Id]
			r.Unpinning = r.Unpinning || (wanted && !Pinned(lasting, row))
		} else {
			r.Reclaiming = r.Reclaiming || (wanted && !s.stranded(row) && s.freeable(row, s.Pressure(row)))
		}
	}
	for i, b := range s.Backups {
		pin := &messages.SpaceReport_Pin{Kind: messages.PinKind_PIN_BACKUP, Id: b.Id, UntilUnixMs: b.UntilUnixMs}
		pin.Bytes = uint64(stable.byBackup[i])
		for _, row := range s.Rows {
			if Holds(b, row) {
				hold(pin, row.Id)
			}
		}
		r.Pins = append(r.Pins, pin)
	}
	for _, node := range slices.Sorted(maps.Keys(s.Readers)) {
		for _, p := range s.Readers[node] {
			pin := &messages.SpaceReport_Pin{Kind: p.Kind, Node: node, Tenant: p.Tenant, Path: p.Path}
			for _, id := range p.Volumes {
				hold(pin, id)
			}
			r.Pins = append(r.Pins, pin)
		}
	}
	r.Pins = slices.DeleteFunc(r.Pins, func(p *messages.SpaceReport_Pin) bool { return p.Bytes == 0 })
	slices.SortStableFunc(r.Pins, func(a, b *messages.SpaceReport_Pin) int { return cmp.Compare(b.Bytes, a.Bytes) })
	r.Pins = r.Pins[:min(len(r.Pins), maxReportedPins)]
	return r
}
