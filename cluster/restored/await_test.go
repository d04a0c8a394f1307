package restored

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

func groupOf(known map[uint64]model.NodeID, inContact ...uint64) Group {
	return Group{three, known, func(id uint64) bool { return slices.Contains(inContact, id) }}
}

// abandoning returns a member that has given up the entries 11 and 12 of the offline member 3.
func abandoning(t *testing.T) *History {
	h := started("", longer(3))
	a := h.Await(groupOf(nodes, 1, 2), logOf(10).End(), time.Hour, at(0))
	require.NotNil(t, a)
	h.Abandon(a)
	return h
}

func TestMustAwait_OnlyACandidateThatLacksACommittedEntryWhileThereIsNoLeader(t *testing.T) {
	for name, c := range map[string]struct {
		hasLeader, candidate bool
		last                 uint64
		want                 bool
	}{
		"it lacks an entry":  {false, true, 11, true},
		"it has all entries": {false, true, 12, false},
		"there is a leader":  {true, true, 11, false},
		"it is no candidate": {false, false, 11, false},
	} {
		h, end := started("", longer(3)), logOf(c.last).End()
		assert.Nil(t, h.Await(groupOf(nodes, 1, 2), logOf(10).End(), time.Second, at(0)), name)
		assert.Equal(t, c.want, h.MustAwait(c.hasLeader, c.candidate, end), name)
		assert.Equal(t, c.want, h.AwaitReason() != "", name)
	}
}

func TestAwait_WaitsOnlyOnceBetweenTwoLeaders(t *testing.T) {
	for name, c := range map[string]struct {
		h                *History
		hasLeader, waits bool
	}{
		"nothing was given up":     {started(""), false, true},
		"entries were given up":    {abandoning(t), false, false},
		"there was a leader since": {abandoning(t), true, true},
	} {
		end := logOf(10).End()
		c.h.MustAwait(c.hasLeader, true, end)
		c.h.Learn(longer(3), logOf(10), three)
		assert.True(t, c.h.MustAwait(false, true, end), name)
		assert.Equal(t, c.waits, c.h.Await(groupOf(nodes, 1, 2), end, time.Second, at(0)) == nil, name)
	}
}

func TestLearn_RequiresTheEntriesOfALearnerUntilEntriesAreGivenUp(t *testing.T) {
	assert.False(t, started("", longer(4)).Supports(logOf(11).End(), at(0)))
}

func TestAwait_ContinuesWithTheNewestLogInContact(t *testing.T) {
	for name, other := range map[string]*frame{
		"the other voter has a shorter log":       {From: 2, Last: 9, LastTerm: 2},
		"a message has used this member's own id": longer(1),
	} {
		a := started("", longer(3), other).Await(groupOf(nodes, 1, 2), logOf(10).End(), time.Hour, at(0))
		require.NotNil(t, a, name)
		assert.Equal(t, logOf(10).End(), a.Newest, name)
	}
}

func TestAwait_NamesTheOfflineVotersThatProbablyHaveTheEntry(t *testing.T) {
	for want, c := range map[string]struct {
		heard uint64 // has reported the entry
		group Group
	}{
		"c":              {3, groupOf(nodes, 1)},
		"b, c":           {4, groupOf(nodes, 1)},
		"no known voter": {3, groupOf(nil, 1)},
	} {
		assert.Equal(t, want, started("", longer(c.heard)).nodesWithEntry(c.group))
	}
}
