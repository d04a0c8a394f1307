package compaction

import (
	"slices"

	"tiercel/cluster/model"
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
	if !own.scheme.Coded() || s.hosts.obstacle(own) == "" {
		return Target{own.scheme, true}, true
	}
	if t, ok := s.escape(row, wanted); ok {
		return t, true
	}
	return s.escape(row, model.Replicated)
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
	return Target{Scheme: scheme}, atRisk && s.hosts.roomy >= s.hosts.members(to)
}

// shrinks reports whether the online disks gain space if each member of a volume frees some bytes, and a part of those
// moves to another form.
func (s *Space) shrinks(row *messages.VolumeRow, freed, moved uint64, to form) bool {
	online := row.Distinct(func(m *messages.VolumeMember) bool { return !s.Offline[m.Disk] })
	written := to.scheme.MemberBytes(moved*uint64(row.Scheme().Data())) * uint64(s.hosts.members(to))
	return written < freed*uint64(online) && !Pinned(s.Backups, row)
}

// lacksTarget reports whether no record of a volume can be moved out now.
func (s *Space) lacksTarget(row *messages.VolumeRow) bool {
	_, ok := s.TargetOf(row, model.Replicated)
	return !ok && row.LiveBytes > 0 && !slices.ContainsFunc(wantedSchemes(row), func(wanted model.Scheme) bool {
		_, possible := s.TargetOf(row, wanted)
		return possible
	})
}

// Accepts reports whether a record of a volume may move to the volume that was granted for a target. The coordinator
// grants replicas if it cannot open a coded volume, and fewer replicas if hosts are missing.
func (s *Space) Accepts(row *messages.VolumeRow, t Target, g *messages.BeginGrant) bool {
	granted := model.Scheme(g.Erasure)
	if granted != t.Scheme {
		var ok bool
		if t, ok = s.escape(row, granted); !ok || row.State != messages.VolumeState_RETIRING {
			return false
		}
	}
	return granted == row.Scheme() || len(g.Members) >= s.hosts.members(formOf(row).with(granted)) &&
		(t.Reserved || !slices.ContainsFunc(g.Members, s.crowded))
}

// Retirements returns the volumes to retire now, out of the Movable ones: the coded volumes that repair cannot restore,
// and those that Plan chooses. The former have their own limits, because they may wait for room that the latter free.
func (s *Space) Retirements(movable []*messages.VolumeRow) []Choice {
	p := planner{loads: make(map[slot]load)}
	var others, unfit []*messages.VolumeRow
	for _, row := range movable {
		switch {
		case s.needsRescue(row) && len(p.choices) < MaxSalvage:
			p.choices = append(p.choices, choice(row, salvageCause))
		case s.hosts.unfit(row) == "" || Damaged(row) || row.AwaitsScan() || len(row.Lost) > 0:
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
	return append(p.choices, Plan(others, s.Settings, s.Pressure)...)
}

// needsRescue reports whether a sealed volume is Damaged and on a failed disk. It cannot wait until the unreadable
// files of other volumes are deleted, so MaxSalvage limits only how many retire in one round.
func (s *Space) needsRescue(row *messages.VolumeRow) bool {
	return row.State == messages.VolumeState_SEALED && Damaged(row) && readable(row) && !row.AwaitsScan() &&
		slices.ContainsFunc(row.Members, func(m *messages.VolumeMember) bool { return s.Failed[m.Disk] })
}
