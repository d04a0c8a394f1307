package compaction

import (
	"slices"

	"tiercel/messages"
)

// Rest is the rule for the volumes that compaction need not look at: sealed, intact, with too little dead content, too
// large to merge, and on no disk that is short of space. It sums up what they add to a Report.
type Rest struct {
	deadShare        float64
	mergeBelow       uint64
	evictable        bool
	backups, lasting []*messages.BackupPin
	short            map[string]bool

	dead, freeable, pinned int64
	byBackup               []int64 // parallel to backups
}

// NewRest returns the rule for the settings and backups of s. It knows of no disk that is short of space yet.
func NewRest(s *Space) *Rest {
	return &Rest{
		deadShare: DeadShareOf(s.Settings), mergeBelow: s.Settings.GetMergeBelowBytes(), evictable: s.Evictable,
		backups: s.Backups, lasting: s.lasting(), short: make(map[string]bool), byBackup: make([]int64, len(s.Backups)),
	}
}

// Fits reports whether the settings and backups of s still give the same rule. A nil rule fits nothing.
func (r *Rest) Fits(s *Space) bool {
	same := func(a, b *messages.BackupPin) bool {
		return a.Id == b.Id && a.Snapshot == b.Snapshot && a.VolumesBelow == b.VolumesBelow
	}
	return r != nil && r.deadShare == DeadShareOf(s.Settings) && r.mergeBelow == s.Settings.GetMergeBelowBytes() &&
		r.evictable == s.Evictable && slices.EqualFunc(r.backups, s.Backups, same) &&
		slices.EqualFunc(r.lasting, s.lasting(), same)
}

// Learn takes the disk reports of s, and returns the workers whose volumes must be checked again.
func (r *Rest) Learn(s *Space, nodes []string) (changed []string) {
	for _, node := range nodes {
		if short := s.Short(node); short != r.short[node] {
			r.short[node], changed = short, append(changed, node)
		}
	}
	return changed
}

// AtRest reports whether a volume needs no attention.
func (r *Rest) AtRest(row *messages.VolumeRow) bool {
	return row.State == messages.VolumeState_SEALED && row.LiveBytes > 0 && row.SealedEnd >= r.mergeBelow &&
		!Roomy.worthCompacting(row, length(row), r.deadShare) && !Damaged(row) &&
		!onShortDisk(row, func(node string) bool { return r.short[node] })
}

// Count adds a volume at rest to the sums, or subtracts it.
func (r *Rest) Count(row *messages.VolumeRow, sign int64) {
	dead := sign * int64(deadInCopies(row))
	r.dead += dead
	r.freeable += sign * int64(freeableBytes(row, r.evictable, r.lasting))
	if Pinned(r.backups, row) {
		r.pinned += dead
	}
	for i, b := range r.backups {
		if Holds(b, row) {
			r.byBackup[i] += dead
		}
	}
}
