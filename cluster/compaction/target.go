package compaction

import (
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// Target says where a record moves to.
type Target struct {
	Scheme model.Scheme
	// Reserved is true if the move helps to free space, and so may use the room that is kept for compaction.
	Reserved bool
}

// TargetOf returns where compaction moves a record of a volume, or false if it must wait. A record keeps its scheme if
// possible. wanted is the scheme of its rule.
func (s *Space) TargetOf(row *messages.VolumeRow, wanted model.Scheme) (Target, bool) {
	own := formOf(row)
	if !own.scheme.Coded() || s.hosts.obstacle(own) == "" || s.hosts.fitsSharing(row) {
		return Target{own.scheme, true}, true
	}
	if t, ok := s.escape(row, wanted); ok {
		return t, true
	}
	if t, ok := s.fallBack(row); ok {
		return t, true
	}
	// A slow disk must not keep the others full. The records go to a widest volume, which may use it.
	return Target{own.scheme, true}, s.Urgent(row) && s.hosts.hardObstacle(own) == ""
}

// fallBack is escape to replicas for which no rule asks. They must survive as much as the fragments still do.
func (s *Space) fallBack(row *messages.VolumeRow) (Target, bool) {
	t, ok := s.escape(row, model.Replicated)
	replicas := s.hosts.shape(formOf(row).with(model.Replicated))
	return t, ok && (!s.hosts.allows(formOf(row)) || s.hosts.online.Best(replicas).Survives.Keeps(s.Keeps(row)))
}

// Keeps returns what the records of a volume must survive after a move: as much as now. Most records of a damaged
// member are intact, so it counts. A member that is silent or in maintenance may be back in a moment, and an
// unverified one may be complete by then. They count, too, unless the move is Urgent. Anything is better for a volume
// without intact copies.
func (s *Space) Keeps(row *messages.VolumeRow) durability.Survival {
	if damagedWithout(row, s.hosts.down) {
		return durability.Unavailable
	}
	urgent := s.Urgent(row)
	now := durability.OfMembers(row, func(disk string) (durability.Location, bool) {
		at, works := s.hosts.working[disk]
		return at, works && (!urgent || !s.Offline[disk] && !s.Maintenance[disk] && !s.broken[disk])
	}, func(row *messages.VolumeRow, m *messages.VolumeMember) bool {
		return !urgent || m.Damaged || durability.Holds(row, m)
	})
	if !urgent && len(row.ConvertBytes) > 0 {
		// A volume that is converted does not retire, so repair may replace a member that is down, or spread the
		// volume, while a move is in flight.
		if repaired, better := s.hosts.sound.Above(s.hosts.shape(formOf(row)), now); better {
			return repaired.Survives
		}
	}
	return now
}

// escape returns the target for the records of a coded volume that cannot keep their scheme. They take another one only
// if they are at risk, or if that frees space on a full disk. So a short outage turns nothing else into replicas.
func (s *Space) escape(row *messages.VolumeRow, scheme model.Scheme) (Target, bool) {
	to, atRisk := formOf(row).with(scheme), s.atRisk(row)
	switch {
	case s.hosts.obstacle(to) != "":
		return Target{}, false
	case s.shrinks(row, length(row), uint64(row.LiveBytes), to):
		return Target{scheme, true}, atRisk || s.Pressure(row) > Roomy
	}
	return Target{Scheme: scheme}, atRisk && s.hosts.roomy.Fits(s.hosts.shape(to))
}

// shrinks reports whether the online disks gain space if each member of a volume frees some bytes, and a part of those
// moves to another form.
func (s *Space) shrinks(row *messages.VolumeRow, freed, moved uint64, to form) bool {
	online := row.Distinct(func(m *messages.VolumeMember) bool { return !s.Offline[m.Disk] })
	written := to.scheme.MemberBytes(moved*uint64(row.Scheme().Data())) * uint64(s.hosts.shape(to).Members)
	return written < freed*uint64(online) && !Pinned(s.Backups, row)
}

// lacksTarget reports whether no record of a volume can be moved out now.
func (s *Space) lacksTarget(row *messages.VolumeRow) bool {
	_, ok := s.TargetOf(row, row.Scheme())
	return !ok && row.LiveBytes > 0 && !slices.ContainsFunc(wantedSchemes(row), func(wanted model.Scheme) bool {
		_, possible := s.TargetOf(row, wanted)
		return possible
	})
}

// Accepts reports whether a record of a volume may move to the volume that was granted for a target. The coordinator
// grants replicas if it cannot open a coded volume, and fewer replicas if hosts are missing. wanted is the scheme of
// the record's rule.
func (s *Space) Accepts(row *messages.VolumeRow, t Target, wanted model.Scheme, g *messages.BeginGrant) bool {
	granted := model.Scheme(g.Erasure)
	switch {
	case granted == t.Scheme:
	case granted == wanted && s.conversionObstacle(formOf(row).with(wanted)) == "":
		t = Target{Scheme: wanted} // conversion skips retiring volumes, so nothing else would move the record
	default:
		var ok bool
		if t, ok = s.fallBack(row); !ok || row.State != messages.VolumeState_RETIRING {
			return false
		}
	}
	return granted == row.Scheme() || len(g.Members) >= s.hosts.shape(formOf(row).with(granted)).Members &&
		(t.Reserved || !slices.ContainsFunc(g.Members, s.crowded))
}

// Retirements returns the volumes to retire now, out of the Movable ones: the volumes that repair cannot restore,
// and those that Plan chooses. The former have their own limits, because they may wait for room that the latter free.
// So have the cramped ones, which would otherwise stop all compaction on their other disks.
func (s *Space) Retirements(movable []*messages.VolumeRow) []Choice {
	p := planner{loads: make(map[slot]load)}
	var others, cramped, unfit []*messages.VolumeRow
	for _, row := range movable {
		switch {
		case s.NeedsSalvage(row):
			if row.State == messages.VolumeState_SEALED && !row.AwaitsScan() && len(p.choices) < MaxSalvage &&
				hasOpen(movable, row.Tier) {
				p.choices = append(p.choices, choice(row, salvageCause))
			}
		case row.State == messages.VolumeState_OPEN:
			others, cramped = append(others, row), append(cramped, row)
		case s.hosts.unfit(row) == "" && s.cramped(row):
			cramped = append(cramped, row)
		case s.hosts.unfit(row) == "" || row.AwaitsScan() || len(row.Lost) > 0:
			others = append(others, row)
		case row.State == messages.VolumeState_RETIRING:
			p.occupy(row, 1)
		default:
			unfit = append(unfit, row)
		}
	}
	slices.SortStableFunc(unfit, deadestFirst)
	for _, row := range unfit {
		if p.fits(row) {
			p.occupy(row, 1)
			p.choices = append(p.choices, choice(row, s.hosts.unfit(row)))
		}
	}
	return slices.Concat(p.choices, Plan(others, s.Settings, s.Pressure), Plan(cramped, s.Settings, s.Pressure))
}

func hasOpen(rows []*messages.VolumeRow, tier uint32) bool {
	return slices.ContainsFunc(rows, func(row *messages.VolumeRow) bool {
		return row.State == messages.VolumeState_OPEN && row.Tier == tier
	})
}

// cramped reports whether a volume has content both on a disk that takes writes, and on one that may have no room for a
// moved record. If that disk is needed to keep a copy or a rack, the volume waits for it indefinitely.
func (s *Space) cramped(row *messages.VolumeRow) bool {
	var writable, exhausted bool
	for _, m := range row.Members {
		if r := s.Disks[m.Disk].GetReport(); r.GetWritableBytes() > 0 {
			writable = true
		} else if r != nil && placement.CompactionRoom(r) <= placement.ArchiveRoom(r.TotalBytes)+model.MaxExtentBytes {
			exhausted = true
		}
	}
	return row.LiveBytes > 0 && writable && exhausted
}

// NeedsSalvage reports whether the working disks have only damaged or short copies. Repair has no whole source
// for such a volume, so its readable records are moved one by one.
func (s *Space) NeedsSalvage(row *messages.VolumeRow) bool {
	return damagedWithout(row, s.hosts.down) || onlyShortCopies(row, s.hosts.down) || lacksTail(row, s.hosts.down)
}

// lacksTail reports whether every replica on a working disk is known to be short, and only a disk that is down may have
// the rest. That happens when a primary fails before its followers have caught up. The newest records then wait for
// that disk, but the older ones must not.
func lacksTail(row *messages.VolumeRow, down map[string]bool) bool {
	var short, awaited bool
	for _, m := range row.GetMembers() {
		switch {
		case !hasRecords(m):
		case down[m.Disk]:
			awaited = true
		case !m.Verified && m.Fenced && m.FencedEnd < row.SealedEnd:
			short = true
		default:
			return false
		}
	}
	return short && awaited && row.LiveBytes > 0 && !row.Scheme().Coded()
}

// onlyShortCopies reports whether all replicas that are known to reach the end of a volume are down or damaged, but
// another one, which lagged or missed the seal, is not. That one may have most records, or all that were committed.
func onlyShortCopies(row *messages.VolumeRow, down map[string]bool) bool {
	var lost, short bool
	for _, m := range row.GetMembers() {
		full := m.Whole() || !m.Damaged && m.Fenced && m.FencedEnd >= row.SealedEnd
		if full && !down[m.Disk] {
			return false
		}
		lost = lost || full || m.Fenced && !m.Damaged && hasDamage(row) // an unfenced one may still prove complete
		short = short || hasRecords(m) && !down[m.Disk]
	}
	return lost && short && row.LiveBytes > 0 && !row.Scheme().Coded()
}
