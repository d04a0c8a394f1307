package restored

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/raft/v3/raftpb"
)

// longer returns the frame of a member with 12 committed entries.
func longer(from uint64) *frame {
	return &frame{From: from, Term: 2, Committed: 12, CommittedTerm: 2, Last: 12, LastTerm: 2}
}

func TestSupports_OnlyCandidatesWithAllCommittedEntries(t *testing.T) {
	for name, c := range map[string]struct {
		restored string
		last     uint64
		now      int
		want     bool
	}{
		"it has them":                  {"", 12, 0, true},
		"it lacks one":                 {"", 11, 99, false},
		"a restored voter abstains":    {"x", 12, 9, false},
		"until it is evidently needed": {"x", 12, 10, true},
	} {
		assert.Equal(t, c.want, started(c.restored, longer(2)).Supports(logOf(c.last).End(), at(c.now)), name)
	}
}

func TestTerms_AreSkippedAtMostOnceAfterAStart(t *testing.T) {
	request := &raftpb.Message{From: new(uint64(2)), Term: new(uint64(3))}
	for name, c := range map[string]struct {
		before         func(*History)
		vote, campaign bool
	}{
		"nothing is known":   {func(*History) {}, true, true},
		"the term is unused": {func(h *History) { h.Learn(longer(3), logOf(10), three) }, false, true},
		"there was a leader": {func(h *History) { h.SawLeader(2) }, false, false},
		"after a vote":       {func(h *History) { h.SkipBeforeVote(request, 2, three) }, false, false},
		"after a campaign":   {func(h *History) { h.SkipBeforeCampaign(2, three) }, false, false},
	} {
		voter, candidate := started(""), started("")
		c.before(voter)
		c.before(candidate)
		assert.Equal(t, c.vote, voter.SkipBeforeVote(request, 2, three), name)
		_, member := candidate.SkipBeforeCampaign(2, three)
		assert.Equal(t, c.campaign, member != 0, name)
	}
}

func TestAwait_AbandonsEntriesOnlyWithAQuorumThatLacksThem(t *testing.T) {
	for name, c := range map[string]struct {
		inContact []uint64
		seconds   int
		abandons  bool
	}{
		"before the time is over":    {[]uint64{1, 2}, 49, false},
		"when it is over":            {[]uint64{1, 2}, 50, true},
		"without a quorum":           {[]uint64{1}, 99, false},
		"their holder is in contact": {[]uint64{1, 3}, 99, false},
	} {
		h, end := started("", longer(3), &frame{From: 2, Last: 11, LastTerm: 2}), logOf(10).End()
		g := Group{three, nodes, func(id uint64) bool { return slices.Contains(c.inContact, id) }}
		for now := range c.seconds {
			assert.True(t, h.MustAwait(false, true, end), name)
			if a := h.Await(g, end, time.Second, at(now)); a != nil {
				assert.Equal(t, "c", a.ProbablyOn, name)
				h.Abandon(a)
			}
		}
		h.Learn(longer(4), logOf(10), three) // a learner does not renew the wait
		assert.Equal(t, c.abandons, h.Supports(logOf(11).End(), at(99)), name)
		assert.False(t, h.Supports(end, at(99)), name)
	}
}

func TestLoneVoter_WaitsForItsLearner(t *testing.T) {
	answer := func(last uint64) *frame { return &frame{From: 4, Alone: true, Last: last, LastTerm: 2} }
	for name, c := range map[string]struct {
		m     *frame
		now   int
		waits bool
	}{
		"its log is as long":            {answer(10), 20, false},
		"it has no log":                 {&frame{From: 4}, 20, false},
		"a longer log extends the wait": {answer(11), 69, true},
		"it has not answered":           {longer(4), 49, true},
		"the time is over":              {longer(4), 50, false},
	} {
		var a LoneVoter
		a.Begin(at(0), time.Second, 0)
		a.Learn(c.m, logOf(10), at(20))
		a.Finish(&raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{4}}, nodes, at(c.now))
		assert.Equal(t, c.waits, a.Waiting(), name)
	}
}

func TestMissing_EntriesAreSentOnlyIfTheyContinueTheVotersLog(t *testing.T) {
	for _, c := range []struct {
		term, last         uint64
		lacks, contradicts bool
	}{
		{2, 10, false, false}, {2, 9, true, false}, {1, 9, true, true}, {3, 9, false, false},
		{1, 11, true, false}, // This log has no entry 11 to compare.
	} {
		lacks, contradicts := Missing(&frame{LastTerm: c.term, Last: c.last}, logOf(10))
		assert.Equal(t, []bool{c.lacks, c.contradicts}, []bool{lacks, contradicts}, "%v", c)
	}
}

func TestSkipBeforeVote_SkipsATermThatAThirdVoterHasReachedUnlessTheRequestIsStale(t *testing.T) {
	request := &raftpb.Message{From: new(uint64(2)), Term: new(uint64(3))}
	assert.True(t, started("", &frame{From: 3, Term: 3}).SkipBeforeVote(request, 2, three))
	assert.True(t, started("").SkipBeforeVote(request, 3, three), "this node is in that term already")
	assert.False(t, started("").SkipBeforeVote(request, 4, three))
}

func TestSkipBeforeVote_DoesNotForgetThatThereWasALeader(t *testing.T) {
	h := started("")
	h.SawLeader(2)
	for range 2 {
		assert.False(t, h.SkipBeforeVote(&raftpb.Message{From: new(uint64(2)), Term: new(uint64(3))}, 2, three))
	}
}

func TestSkipBeforeCampaign_NamesAnotherMember(t *testing.T) {
	_, member := started("").SkipBeforeCampaign(2, three)
	assert.EqualValues(t, 2, member)
}

func TestLoneVoter_SaysWhyItWaitsAndRefusesToLeadWithoutMarkedEntries(t *testing.T) {
	conf := &raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{4}}
	var a LoneVoter
	a.Begin(at(0), time.Second, 11)
	assert.Contains(t, a.Reason(conf, nodes), "start d, or wait")
	a.Learn(&frame{From: 4, Node: "d", Alone: true, Last: 11, LastTerm: 2}, logOf(10), at(0))
	assert.Contains(t, a.Reason(conf, nodes), "its standby d has confirmed")
	assert.NoError(t, a.CheckEnd(11))

	a.Finish(conf, nodes, at(99))
	a.Learn(&frame{From: 4}, logOf(10), at(99)) // An answer after the wait does not count.
	assert.ErrorContains(t, a.CheckEnd(10), "the standby does not answer")

	a.Begin(at(0), time.Second, 11)
	a.Learn(&frame{From: 4}, logOf(10), at(0))
	assert.ErrorContains(t, a.CheckEnd(10), "the standby lacks them, too")
}

func TestSupports_NoLogBeforeTheCommitMarkUntilThereIsALeader(t *testing.T) {
	h, everybody := started(""), func(uint64) bool { return true }
	h.RequireMark(10, false)
	assert.Empty(t, h.MarkReason(three, everybody), "this log reaches the mark")
	h.RequireMark(12, false)
	assert.False(t, h.Supports(logOf(11).End(), at(999)))
	assert.True(t, h.Supports(logOf(12).End(), at(0)))
	assert.Contains(t, h.MarkReason(three, everybody), "recover --discard-log")

	h.Learn(longer(2), logOf(10), three)
	assert.Empty(t, h.MarkReason(three, everybody), "another voter can be elected")
	assert.NotEmpty(t, h.MarkReason(three, func(id uint64) bool { return id != 2 }))

	h = started("")
	h.RequireMark(12, false)
	h.SawLeader(2)
	assert.True(t, h.Supports(logOf(11).End(), at(0)))
}
