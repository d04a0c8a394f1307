package volumes

import (
	"bytes"
	"cmp"
	"slices"

	"tiercel/messages"
)

// PlannedSeal returns the action that seals an open volume, or nil if too few members have a report of it. A copy that
// has missed a reopening is not fenced, because its digest would count as that of the new generation.
func PlannedSeal(row *messages.VolumeRow, report func(disk string) *messages.VolumeReport, cause string) *Action {
	a := &Action{
		Kind: Seal, Volume: row.Id, Generation: row.Generation, Scheme: row.Scheme(), Cause: cause, Planned: true,
	}
	reported := 0
	for _, m := range row.Members {
		a.Replicas = append(a.Replicas, m.Disk)
		if r := report(m.Disk); r != nil {
			reported++
			if r.Generation == row.Generation {
				a.Reachable = append(a.Reachable, m.Disk)
			}
		}
	}
	if reported < a.Scheme.Data() {
		return nil
	}
	return a
}

// SealCommand returns the command that ends a volume at the greatest length that enough fenced members reach to read
// it: one replica, or k fragments. With fewer members it names no length. The catalog never ends a volume before its
// last commit, and rejects later commits beyond the end. fenced has at most one reply of each member.
func SealCommand(a *Action, fenced []*messages.FenceVolumeReply) *messages.SealVolume {
	seal := &messages.SealVolume{Volume: a.Volume, Generation: a.Generation, Cause: a.Cause}
	for _, f := range fenced {
		seal.Fenced = append(seal.Fenced, &messages.FencedCopy{Disk: f.Disk, End: f.Watermark})
	}
	if len(fenced) < a.Scheme.Data() {
		return seal
	}
	longestFirst := slices.SortedStableFunc(slices.Values(fenced), func(a, b *messages.FenceVolumeReply) int {
		return cmp.Compare(b.Watermark, a.Watermark)
	})
	// The k-th longest copy ends where k members still have every record. For replicas, k is 1.
	last := longestFirst[a.Scheme.Data()-1]
	seal.SurvivorEnd = last.Watermark
	seal.Digest = last.Digest
	// Only the members that end exactly there, with the same digest, need no further check.
	for _, f := range fenced {
		if f.Watermark == seal.SurvivorEnd && bytes.Equal(f.Digest, seal.Digest) {
			seal.Intact = append(seal.Intact, f.Disk)
		}
	}
	slices.Sort(seal.Intact)
	return seal
}
