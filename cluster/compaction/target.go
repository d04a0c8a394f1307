package compaction

import (
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// A move must not lower what a record survives, and compaction must not change a record's scheme without need. For each
// move, the compactor asks TargetOf which kind of volume to request and Keeps what that volume must survive, and it
// checks the coordinator's grant with Accepts. The second half of this file chooses the volumes that are emptied
// because repair cannot restore them.

// Target is the kind of volume to which a record moves.
type Target struct {
	Scheme model.Scheme
	// Reserved is true if the move helps to free space, and so may use the room that is kept for compaction.
	Reserved bool
}

// TargetOf returns where compaction moves a record of a volume, or false if the record must wait. wanted is the scheme
// that the record's encoding rule asks for. The first of four choices that is possible wins.
func (s *Space) TargetOf(row *messages.VolumeRow, wanted model.Scheme) (Target, bool) {
	current := formOf(row)
	sameScheme := Target{Scheme: current.scheme, Reserved: true}

	// 1. The record keeps its scheme. Replicas always can. Fragments can if a volume of that scheme can be opened now,
	// or, if they already share hosts, one that needs only separate disks.
	if !current.scheme.Coded() || s.hosts.obstacle(current) == "" || s.hosts.fitsSharing(row) {
		return sameScheme, true
	}
	// 2. It takes the scheme of its rule.
	if t, ok := s.changeScheme(row, wanted); ok {
		return t, true
	}
	// 3. It becomes replicas.
	if t, ok := s.fallBackToReplicas(row); ok {
		return t, true
	}
	// 4. It keeps its scheme on slow disks, which the first choice avoids. One slow disk must not keep the others full.
	onlySlowDisksObstruct := s.hosts.hardObstacle(current) == ""
	return sameScheme, s.Urgent(row) && onlySlowDisksObstruct
}

// changeScheme returns the target with another scheme for the records of a coded volume that cannot keep theirs. It
// returns true only if they are at risk, or if the change frees space on a disk that is short of it. A brief outage of
// a host therefore does not turn coded content into replicas.
func (s *Space) changeScheme(row *messages.VolumeRow, scheme model.Scheme) (Target, bool) {
	to := formOf(row).with(scheme)
	if s.hosts.obstacle(to) != "" {
		return Target{}, false
	}
	atRisk := s.atRisk(row)
	if s.shrinks(row, length(row), uint64(row.LiveBytes), to) {
		return Target{Scheme: scheme, Reserved: true}, atRisk || s.Pressure(row) > NoPressure
	}
	// The move takes more space than it frees, so it must not use the room for compaction, and needs disks that are not
	// crowded.
	return Target{Scheme: scheme}, atRisk && s.hosts.roomy.Fits(s.hosts.shape(to))
}

// fallBackToReplicas is changeScheme to replicas for which no rule asks. They must survive as much as the remaining
// fragments do, unless the tier no longer allows the volume's scheme at all.
func (s *Space) fallBackToReplicas(row *messages.VolumeRow) (Target, bool) {
	t, ok := s.changeScheme(row, model.Replicated)
	if !ok || !s.hosts.allows(formOf(row)) {
		return t, ok
	}
	replicas := s.hosts.shape(formOf(row).with(model.Replicated))
	return t, s.hosts.online.Best(replicas).Survives.Keeps(s.Keeps(row))
}

// shrinks reports whether a move to another form writes fewer bytes than it frees on the online disks. Each member of
// the volume frees freedBytes, of which movedBytes are live. Nothing is freed while a backup pins the volume.
func (s *Space) shrinks(row *messages.VolumeRow, freedBytes, movedBytes uint64, to form) bool {
	onlineMembers := row.Distinct(func(m *messages.VolumeMember) bool { return !s.Offline[m.Disk] })
	content := movedBytes * uint64(row.Scheme().Data()) // a member of a coded volume has 1/k of each record
	written := to.scheme.MemberBytes(content) * uint64(s.hosts.shape(to).Members)
	return written < freedBytes*uint64(onlineMembers) && !Pinned(s.Backups, row)
}

// lacksTarget reports whether a volume has live records, and none of them can be moved now. The rule of a record asks
// either for the volume's scheme, or for one of those for which records are marked for conversion.
func (s *Space) lacksTarget(row *messages.VolumeRow) bool {
	hasTarget := func(wanted model.Scheme) bool {
		_, ok := s.TargetOf(row, wanted)
		return ok
	}
	return !hasTarget(row.Scheme()) && row.LiveBytes > 0 && !slices.ContainsFunc(wantedSchemes(row), hasTarget)
}

// Keeps returns the losses that the records of a volume must survive after a move: as many as they survive now.
func (s *Space) Keeps(row *messages.VolumeRow) durability.Survival {
	if damagedWithout(row, s.hosts.down) {
		return durability.Unavailable // any target is better than a volume without an intact copy
	}

	// A member that is silent or in maintenance may be back in a moment, and an unverified one may be complete by then.
	// A move that ignored them would lower what the records survive, so they count. Only an urgent move, which cannot
	// wait for such a target, leaves them out. A member whose disk the log has as down or leaving never counts.
	urgent := s.Urgent(row)
	locate := func(disk string) (durability.Location, bool) {
		at, works := s.hosts.working[disk]
		doubtful := s.Offline[disk] || s.Maintenance[disk] || s.broken[disk]
		return at, works && (!urgent || !doubtful)
	}
	counts := func(row *messages.VolumeRow, m *messages.VolumeMember) bool {
		// A damaged member counts even in an urgent move, because most of its records are intact.
		return !urgent || m.Damaged || durability.Holds(row, m)
	}
	now := durability.OfMembers(row, locate, counts)

	// A volume that is being converted does not retire, so repair may replace a member that is down, or spread the
	// volume, while a move is in flight. The target must then be as good as the volume will become.
	converting := len(row.ConvertBytes) > 0
	if converting && !urgent {
		if repaired, better := s.hosts.sound.Above(s.hosts.shape(formOf(row)), now); better {
			return repaired.Survives
		}
	}
	return now
}

// Accepts reports whether a record of a volume may move to the volume that was granted for the target t. The grant may
// differ from the request: the coordinator grants replicas if it cannot open a coded volume, and fewer replicas if
// hosts are missing. wanted is the scheme that the record's encoding rule asks for.
func (s *Space) Accepts(row *messages.VolumeRow, t Target, wanted model.Scheme, grant *messages.BeginGrant) bool {
	granted := model.Scheme(grant.Erasure)
	mayUseReserve := t.Reserved
	switch {
	case granted == t.Scheme:
	case granted == wanted && s.conversionObstacle(formOf(row).with(wanted)) == "":
		// The move becomes a conversion. Conversion itself skips retiring volumes, so after a rejection nothing would
		// move the record.
		mayUseReserve = false
	default:
		// Nobody has asked for these replicas. They are a last resort for emptying a volume, and never right for a
		// conversion, whose volume is not retiring.
		fallback, ok := s.fallBackToReplicas(row)
		if !ok || row.State != messages.VolumeState_RETIRING {
			return false
		}
		mayUseReserve = fallback.Reserved
	}

	// Within one scheme, the coordinator has already chosen the volume by Keeps.
	if granted == row.Scheme() {
		return true
	}
	// A record changes its scheme only for a volume with all the members that its form needs. Unless the move frees
	// space, it must also stay off crowded disks, where it would cause evictions or rejected writes.
	hasAllMembers := len(grant.Members) >= s.hosts.shape(formOf(row).with(granted)).Members
	return hasAllMembers && (mayUseReserve || !slices.ContainsFunc(grant.Members, s.crowded))
}

// Retirements returns the volumes to retire now, out of the Movable ones.
//
// The volumes form four groups: those that need salvage, unfit ones, cramped ones, and the ordinary rest. Each group
// has separate limits on how many volumes retire together. The first three may have to wait for room or for an
// operator, and would otherwise use up the limits of their disks, and stop the ordinary compaction that frees room.
func (s *Space) Retirements(movable []*messages.VolumeRow) []Choice {
	var salvage []Choice
	var ordinary, cramped, unfit []*messages.VolumeRow
	unfitPlan := planner{loads: make(map[slot]load)}
	for _, row := range movable {
		isUnfit := s.hosts.unfit(row) != ""
		switch {
		case s.NeedsSalvage(row):
			// After a recovery, a volume that awaits its scan may hold records that the catalog does not know yet. As
			// in Plan, the tier needs an open volume to move the records to.
			mayRetire := row.State == messages.VolumeState_SEALED && !row.AwaitsScan()
			if mayRetire && len(salvage) < MaxSalvagePerRound && hasOpenVolume(movable, row.Tier) {
				salvage = append(salvage, choice(row, salvageCause))
			}
		case row.State == messages.VolumeState_OPEN:
			// Plan empties a volume only if its list has an open volume of the same tier to move the records to.
			ordinary = append(ordinary, row)
			cramped = append(cramped, row)
		case !isUnfit && s.cramped(row):
			cramped = append(cramped, row)
		case !isUnfit:
			ordinary = append(ordinary, row)
		case row.AwaitsScan() || len(row.Lost) > 0:
			// It is unfit, but cannot be emptied. Plan does not retire such a volume while it has live content.
			ordinary = append(ordinary, row)
		case row.State == messages.VolumeState_RETIRING:
			unfitPlan.occupy(row, 1) // it counts against the limits
		default:
			unfit = append(unfit, row)
		}
	}

	// An unfit volume is retired even if it has no dead content.
	slices.SortStableFunc(unfit, deadestFirst)
	for _, row := range unfit {
		if unfitPlan.fits(row) {
			unfitPlan.occupy(row, 1)
			unfitPlan.choices = append(unfitPlan.choices, choice(row, s.hosts.unfit(row)))
		}
	}
	return slices.Concat(salvage, unfitPlan.choices,
		Plan(ordinary, s.Settings, s.Pressure), Plan(cramped, s.Settings, s.Pressure))
}

func hasOpenVolume(rows []*messages.VolumeRow, tier uint32) bool {
	return slices.ContainsFunc(rows, func(row *messages.VolumeRow) bool {
		return row.State == messages.VolumeState_OPEN && row.Tier == tier
	})
}

// cramped reports whether a volume has content both on a disk that takes writes, and on one that may have no room even
// for a moved record. If the target needs that full disk to keep a copy or a rack, the volume waits indefinitely. It
// must not use up the limits of the writable disk meanwhile, where other volumes can be compacted.
func (s *Space) cramped(row *messages.VolumeRow) bool {
	var onWritableDisk, onExhaustedDisk bool
	for _, m := range row.Members {
		report := s.Disks[m.Disk].GetReport()
		switch {
		case report == nil:
		case report.WritableBytes > 0:
			onWritableDisk = true
		case placement.CompactionRoom(report) <= placement.ArchiveRoom(report.TotalBytes)+model.MaxExtentBytes:
			onExhaustedDisk = true // the last part of the room for compaction is kept for the catalog's archive
		}
	}
	return row.LiveBytes > 0 && onWritableDisk && onExhaustedDisk
}

// NeedsSalvage reports whether a volume has live content, and the working disks have only damaged or short copies of
// it. Repair copies whole volumes and has no source then, so compaction moves the readable records one by one. It does
// not wait for a disk that is down, which may never return. A coded volume needs salvage only if it has a damaged
// member, and too few good ones on working disks.
func (s *Space) NeedsSalvage(row *messages.VolumeRow) bool {
	return damagedWithout(row, s.hosts.down) || onlyShortCopies(row, s.hosts.down) || lacksTail(row, s.hosts.down)
}

// onlyShortCopies reports whether the complete replicas of a volume are down or damaged, while a working disk has a
// replica that lagged or missed the seal. That replica may have most records, or even all that were committed.
func onlyShortCopies(row *messages.VolumeRow, down map[string]bool) bool {
	var noCompleteSource, hasPartialSource bool
	for _, m := range row.GetMembers() {
		measured := m.Fenced && !m.Damaged // the seal has recorded its length
		complete := m.Whole() || (measured && m.FencedEnd >= row.SealedEnd)
		switch {
		case complete && !down[m.Disk]:
			return false // repair can copy it
		case complete:
			noCompleteSource = true
		case measured && hasDamage(row):
			// This replica is known to be short, and another is damaged. One that was not measured would not be enough,
			// because it may still prove complete.
			noCompleteSource = true
		}
		if hasRecords(m) && !down[m.Disk] {
			hasPartialSource = true // it may be short or damaged
		}
	}
	return noCompleteSource && hasPartialSource && row.LiveBytes > 0 && !row.Scheme().Coded()
}

// lacksTail reports whether every replica on a working disk is known to be short, and only a disk that is down may have
// the rest. That happens when a primary fails before its followers have caught up. The primary has then missed the
// seal, so onlyShortCopies does not know it to be complete. The newest records must wait for it, but the older ones
// must not.
func lacksTail(row *messages.VolumeRow, down map[string]bool) bool {
	var hasShortReplica, hasDownReplica bool
	for _, m := range row.GetMembers() {
		switch {
		case !hasRecords(m): // it is still being created, or is absent
		case down[m.Disk]:
			hasDownReplica = true
		case !m.Verified && m.Fenced && m.FencedEnd < row.SealedEnd:
			hasShortReplica = true
		default:
			return false // this replica is complete, or may be
		}
	}
	return hasShortReplica && hasDownReplica && row.LiveBytes > 0 && !row.Scheme().Coded()
}
