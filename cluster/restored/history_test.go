package restored

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
)

type frame = messages.RaftMessages

// All tests are member 1, with a heartbeat interval of one second.
var (
	three = &raftpb.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}}
	nodes = map[uint64]model.NodeID{1: "a", 2: "b", 3: "c", 4: "d"}
)

func at(seconds int) time.Time { return time.Unix(int64(seconds), 0) }

// logOf returns a log of committed entries of term 2.
func logOf(last uint64) logconf.Own {
	termAt := func(index uint64) uint64 {
		if index > last {
			return 0
		}
		return 2
	}
	return logconf.Own{Term: 2, Last: last, Committed: logconf.Position{Term: 2, Index: last}, TermAt: termAt}
}

// started returns a member that started with 10 entries, and then received frames.
func started(restored string, frames ...*frame) *History {
	h := New(1, time.Second)
	h.Start(logOf(10), restored, at(0))
	for _, m := range frames {
		h.Learn(m, logOf(10), three)
		h.Check(m, logOf(10), at(0))
	}
	return h
}

func TestLearn_FindsALossThatALeaderHasAlreadyRepaired(t *testing.T) {
	for name, c := range map[string]struct {
		remembered    uint64
		follows, want bool
	}{
		"the peer remembers the log of the start":        {10, true, false},
		"the peer remembers more":                        {11, true, true},
		"the leader has resent exactly that much":        {20, true, true},
		"this process has told it so":                    {11, false, false},
		"the entry is still missing, which is for Check": {21, true, false},
	} {
		h := started("")
		h.Describe(&frame{To: 2}, logOf(20), c.follows)
		assert.Equal(t, c.want, h.Learn(&frame{From: 2, Remembered: c.remembered}, logOf(20), three), name)
		assert.Equal(t, c.want, h.Restored() != "", name)
	}
}

func TestCheck_ADiskStaysRestoredWhenItsLogIsCompleteAgain(t *testing.T) {
	h := started("")
	for i, step := range []struct {
		last, remembered        uint64
		lost, complete, leaving bool
	}{
		{10, 10, false, false, false},
		{10, 12, true, false, true},
		{11, 12, false, false, true},
		{11, 0, false, false, true},
		{12, 0, false, true, true},
	} {
		f, out := h.Check(&frame{Remembered: step.remembered}, logOf(step.last), at(0)), &frame{}
		h.Describe(out, logOf(step.last), false)
		assert.Equal(t, []bool{step.lost, step.lost, step.complete, step.leaving},
			[]bool{f.Lost != "", f.Restored, f.Complete, out.Leaving}, "step %d", i)
	}
}

func TestFollow_GivesUpALogOnlyWhenTheLeaderAllowsIt(t *testing.T) {
	for name, c := range map[string]struct {
		restored string
		m        *frame
		now      int
		want     Action
	}{
		"intact":                {"", &frame{Leads: true, Term: 2, Confirmed: 10, Spare: true}, 0, Accept},
		"lost and released":     {"", &frame{Leads: true, Term: 2, Confirmed: 11, Spare: true}, 0, GiveUp},
		"lost and needed":       {"", &frame{Leads: true, Term: 2, Confirmed: 11}, 6, AskToLeave},
		"needed for long":       {"", &frame{Leads: true, Term: 2, Confirmed: 11}, 7, ResetProgress},
		"fetching again":        {"", &frame{Leads: true, Term: 2, Remembered: 11}, 7, Accept},
		"a former leader":       {"", &frame{Leads: true, Term: 1, Remembered: 11, Spare: true}, 0, Accept},
		"not a leader":          {"", &frame{Term: 2, Remembered: 11, Spare: true}, 0, Accept},
		"restored and released": {"x", &frame{Leads: true, Term: 2, Confirmed: 10, Spare: true}, 0, GiveUp},
		"lost, not compared":    {"", &frame{Leads: true, Term: 2, Remembered: 11, Spare: true}, 0, GiveUp},
		"not compared yet":      {"x", &frame{Leads: true, Term: 2, Confirmed: 9, Spare: true}, 0, Accept},
	} {
		assert.Equal(t, c.want, started(c.restored, c.m).Follow(c.m, logOf(10), at(c.now)).Action, name)
	}
}

func progressOf(match uint64, active bool) map[uint64]*messages.LogProgress {
	p := &messages.LogProgress{Match: match, RecentlyActive: active}
	return map[uint64]*messages.LogProgress{2: p, 3: p}
}

func TestRelease_KeepsAQuorum(t *testing.T) {
	leaves, third := &frame{From: 2, Leaving: true}, &frame{From: 3}
	for name, c := range map[string]struct {
		frames       []*frame
		match        uint64
		active, want bool
	}{
		"the third voter was heard since": {[]*frame{leaves, third, leaves}, 10, true, true},
		"it was heard only before":        {[]*frame{third, leaves}, 10, true, false},
		"it lags":                         {[]*frame{leaves, third}, 9, true, false},
		"its newer commits may differ":    {[]*frame{leaves, {From: 3, Committed: 15}}, 10, true, false},
		"its newer commits match":         {[]*frame{leaves, {From: 3, Committed: 15}}, 15, true, true},
		"it is silent now":                {[]*frame{leaves, third}, 10, false, false},
		"the request was withdrawn":       {[]*frame{leaves, third, {From: 2}}, 10, true, false},
	} {
		assert.Equal(t, c.want, started("", c.frames...).Release(2, three, progressOf(c.match, c.active)), name)
	}
	h := started("", leaves, &frame{From: 3, Leaving: true}, leaves)
	assert.True(t, h.Release(2, three, progressOf(10, true)))
	assert.False(t, h.Release(3, three, progressOf(10, true)), "one at a time")
}

func TestResign_NeedsASuccessorAndAQuorumAndPausesBetweenAttempts(t *testing.T) {
	h := started("x")
	for i, step := range []struct {
		heard, successor uint64
		now              int
		want             bool
	}{
		{3, 2, 0, false}, {2, 2, 0, false}, {3, 0, 0, false}, {3, 2, 0, true}, {3, 2, 9, false}, {3, 2, 10, true},
	} {
		h.Learn(&frame{From: step.heard}, logOf(10), three)
		assert.Equal(t, step.want, h.Resign(step.successor, 10, three, progressOf(10, true), at(step.now)), i)
	}
}

func TestCompareEntries_ConfirmsOnlyWhatTheLeaderHas(t *testing.T) {
	for name, c := range map[string]struct {
		terms  []uint64 // of the entries from 8 on; the first precedes the message
		spare  bool
		want   Action
		index  uint64 // confirmed, rejected or replaced
		reject bool
	}{
		"it has all":            {[]uint64{2, 2, 2, 3}, true, Accept, 0, false},
		"it has no more":        {[]uint64{2, 2, 2}, true, Accept, 0, false},
		"it has shown a part":   {[]uint64{2, 2}, true, Reply, 9, false},
		"the logs part earlier": {[]uint64{3, 3}, true, Reply, 8, true},
		"replaced, but needed":  {[]uint64{2, 2, 3}, false, Ignore, 0, false},
		"replaced and released": {[]uint64{2, 2, 3}, true, GiveUp, 10, false},
	} {
		m := &raftpb.Message{
			Type: raftpb.MessageType_MsgApp.Enum(), Term: new(uint64(3)), Index: new(uint64(8)), LogTerm: &c.terms[0],
		}
		for _, term := range c.terms[1:] {
			m.Entries = append(m.Entries, &raftpb.Entry{Term: &term})
		}
		assert.True(t, Overlaps(m, logOf(10)), name)
		assert.False(t, Overlaps(m, logOf(8)), name)
		h := started("")
		v := h.CompareEntries(m, logOf(10), c.spare)
		assert.Equal(t, []any{c.want, c.index, c.reject, c.want == Ignore},
			[]any{v.Action, v.Reply.GetIndex() + v.ReplacedFrom, v.Reply.GetReject(), h.replaced}, name)
	}
}

func TestSnapshot_ThatContradictsCommittedEntriesEndsTheLogOnceReleased(t *testing.T) {
	for name, c := range map[string]struct {
		leaderTerm, term   uint64
		spare, contradicts bool
		releasedBy         string
	}{
		"the same entry":        {3, 2, true, false, ""},
		"of a former leader":    {1, 1, true, false, ""},
		"of the present leader": {2, 1, false, true, ""},
		"replaced, but needed":  {3, 3, false, true, ""},
		"replaced and released": {3, 3, true, true, "b"},
	} {
		h, meta := started(""), &raftpb.SnapshotMetadata{Term: &c.term, Index: new(uint64(9))}
		h.Follow(&frame{Leads: true, Term: c.leaderTerm, Spare: c.spare}, logOf(10), at(0))
		m := &raftpb.Message{Term: &c.leaderTerm, Snapshot: &raftpb.Snapshot{Metadata: meta}}
		assert.Equal(t, c.contradicts, h.SnapshotContradicts(m, logOf(10), "b"), name)
		assert.Equal(t, c.releasedBy, h.ReleasedBy(), name)
	}
}

func TestCommitAdvanced_EndsTheWishToLeaveOfAContradictedLogOnly(t *testing.T) {
	for restored, leaving := range map[string]bool{"": false, "it has lost entries": true} {
		h, m := started(restored), &frame{To: 2}
		h.Replaced(2)
		h.CommitAdvanced()
		h.Describe(m, logOf(11), true)
		assert.Equal(t, leaving, m.Leaving, restored)
	}
}

func TestLearn_OnlyTheFirstMessageOfAMemberShowsANewRestore(t *testing.T) {
	remembers := &frame{From: 2, Remembered: 11}
	assert.False(t, started("", &frame{From: 2}).Learn(remembers, logOf(20), three), "a later message")
	assert.False(t, started("x").Learn(remembers, logOf(20), three), "the restore is known")
}

func TestDescribe_AFollowerReportsItsCommitOnlyToMembersThatItHasHeard(t *testing.T) {
	unknownTerm := logOf(10)
	unknownTerm.Committed.Term = 0
	for name, c := range map[string]struct {
		own      logconf.Own
		to, want uint64
	}{
		"the member was heard":             {logOf(10), 2, 10},
		"the member was not heard":         {logOf(10), 3, 0},
		"the term of the entry is unknown": {unknownTerm, 2, 0},
	} {
		m := &frame{To: c.to}
		started("", &frame{From: 2}).Describe(m, c.own, true)
		assert.Equal(t, c.want, m.Committed, name)
	}
}

func TestDescribe_AContradictedLogAsksToLeave(t *testing.T) {
	h, m := started(""), &frame{To: 2}
	h.Replaced(2)
	h.Describe(m, logOf(10), true)
	assert.True(t, m.Leaving)
}

func TestLeadsAlone_DoesNotExcuseEntriesThatAreStillLost(t *testing.T) {
	h, m := started("", &frame{From: 2, Remembered: 11}), &frame{To: 2}
	h.LeadsAlone()
	h.Describe(m, logOf(10), true)
	assert.True(t, m.Leaving)
	assert.False(t, h.Supports(logOf(10).End(), at(0)))
}

func TestRelease_PassesToTheNextMemberWhenARequestIsWithdrawn(t *testing.T) {
	h := started("", &frame{From: 2, Leaving: true}, &frame{From: 3, Leaving: true})
	assert.True(t, h.Release(2, three, progressOf(10, true)))
	h.Learn(&frame{From: 2}, logOf(10), three)
	assert.True(t, h.Release(3, three, progressOf(10, true)))
}

func TestResign_ALeaderWithAnIntactDiskStays(t *testing.T) {
	h := started("")
	for _, heard := range []uint64{2, 3, 2} {
		h.Learn(&frame{From: heard}, logOf(10), three)
		assert.False(t, h.Resign(2, 10, three, progressOf(10, true), at(0)))
	}
}

func TestOverlaps_OnlyEntriesOfANewLeader(t *testing.T) {
	own := logOf(10)
	own.Term = 4
	for name, c := range map[string]struct {
		kind raftpb.MessageType
		term uint64
		own  logconf.Own
		want bool
	}{
		"a new leader":                  {raftpb.MessageType_MsgApp, 4, own, true},
		"a former leader":               {raftpb.MessageType_MsgApp, 3, own, false},
		"the leader of the last commit": {raftpb.MessageType_MsgApp, 2, logOf(10), false},
		"a heartbeat":                   {raftpb.MessageType_MsgHeartbeat, 4, own, false},
	} {
		m := &raftpb.Message{Type: &c.kind, Term: &c.term, Index: new(uint64(8))}
		assert.Equal(t, c.want, Overlaps(m, c.own), name)
	}
}

func TestCompareEntries_HintsAtTheLastEntryThatTheLeaderMayHave(t *testing.T) {
	compacted := logOf(10)
	compacted.TermAt = func(index uint64) uint64 { return map[uint64]uint64{10: 2}[index] }
	twoTerms := logOf(10)
	twoTerms.TermAt = func(index uint64) uint64 { return 1 + index/6 } // term 2 begins at entry 6
	for name, c := range map[string]struct {
		own            logconf.Own
		leaderTerm     uint64 // of the leader's entry 8
		hint, hintTerm uint64
	}{
		"the leader's entry is newer": {logOf(10), 3, 8, 2},
		"it is older than all here":   {logOf(10), 1, 1, 2},
		"its term ends earlier here":  {twoTerms, 1, 5, 1},
		"the entry was compacted":     {compacted, 3, 8, 2},
	} {
		m := &raftpb.Message{Index: new(uint64(8)), LogTerm: &c.leaderTerm}
		reply := started("").CompareEntries(m, c.own, false).Reply
		assert.Equal(t, []uint64{c.hint, c.hintTerm}, []uint64{reply.GetRejectHint(), reply.GetLogTerm()}, name)
	}
}
