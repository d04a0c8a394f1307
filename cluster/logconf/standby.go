package logconf

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/model"
)

// HasStandby reports whether the log has several members, but a committed entry may be on only one of them. That
// includes a joint configuration with a sole voter in either half: such a voter enters it without any other node.
func HasStandby(conf *raftpb.ConfState) bool {
	if len(conf.Voters) != 1 && len(conf.VotersOutgoing) != 1 {
		return false
	}
	return len(conf.Learners) > 0 || (Joint(conf) && !slices.Equal(conf.Voters, conf.VotersOutgoing))
}

// Others returns the members except self, in ascending order.
func Others(conf *raftpb.ConfState, self uint64) []uint64 {
	ids := slices.Concat(conf.Voters, conf.VotersOutgoing, conf.Learners, conf.LearnersNext)
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id uint64) bool { return id == self })
}

// OtherStandbys counts the standbys that may have confirmed a write which the member self lacks. It is 0 for the sole
// voter, which has every write.
func OtherStandbys(conf *raftpb.ConfState, self uint64) int {
	sole := []uint64{self}
	if !HasStandby(conf) || slices.Equal(conf.Voters, sole) || slices.Equal(conf.VotersOutgoing, sole) {
		return 0
	}
	// One of the others is the sole voter.
	return len(Others(conf, self)) - 1
}

// ReplacementTimeout limits how long a stalled successor blocks tier 1. The master repeats a change at least every 3 s.
const ReplacementTimeout = 10 * time.Second

// Replacement is the removal of some standbys of a sole voter in favour of others (docs/design.md "Voters"). The zero
// value means that none is in progress. Neither Prepare nor Expire may be called while a proposed change is pending.
type Replacement struct {
	leaving []uint64
	index   uint64 // no later entry was acknowledged because of a leaving standby
	until   time.Time
}

// Prepare begins or continues a replacement, if the change from conf to the wanted members needs one. match returns the
// last index that a member is known to have. The error is a conflict until a standby that stays has every acknowledged
// write; the caller then repeats the change. conf must not be joint.
func (r *Replacement) Prepare(now time.Time, conf *raftpb.ConfState, wanted []uint64, match func(uint64) uint64) error {
	// Any write up to the end of the voter's log may have been acknowledged, so a standby that stays must reach that.
	next := Replacement{index: match(conf.Voters[0]), until: now.Add(ReplacementTimeout)}
	reached := uint64(0)
	for _, id := range conf.Learners {
		if slices.Contains(wanted, id) {
			reached = max(reached, match(id))
		} else {
			next.leaving = append(next.leaving, id)
			next.index = max(next.index, match(id))
		}
	}
	switch {
	// No replacement is needed: there is no sole voter, no standby leaves, or none is wanted any more.
	case len(conf.Voters) > 1 || len(next.leaving) == 0 || slices.Equal(wanted, conf.Voters):
		*r = Replacement{}
	case len(next.leaving) == len(conf.Learners): // the change was planned for an older configuration
		return model.Errorf(model.CodeConflict, "change voters", "the next standby is not a member of the log yet")
	// A repeat keeps the index of the first call. Otherwise it would move on with each write that the next standby has
	// yet to get.
	case !slices.Equal(next.leaving, r.leaving):
		*r = next
	}
	if reached < r.index {
		return model.Errorf(model.CodeConflict, "change voters", "the log of the next standby is at %d, behind %d",
			reached, r.index)
	}
	return nil
}

// Expire ends a replacement after ReplacementTimeout, so that a standby whose successor has stalled counts again.
func (r *Replacement) Expire(now time.Time) {
	if now.After(r.until) {
		*r = Replacement{}
	}
}

// Leaving reports whether a standby is being removed. Such a standby must confirm no more writes.
func (r *Replacement) Leaving(id uint64) bool { return slices.Contains(r.leaving, id) }
