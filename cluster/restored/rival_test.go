package restored

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/logconf"
)

// committedUpTo returns the report of a member whose log ends with a committed entry.
func committedUpTo(member uint64, end logconf.Position) *frame {
	return &frame{
		From: member, Term: end.Term, Last: end.Index, LastTerm: end.Term,
		Committed: end.Index, CommittedTerm: end.Term,
	}
}

func TestRival_OnlyItsOwnEntriesAreNoLongerRequired(t *testing.T) {
	ofRival, ofFriend := logconf.Position{Term: 7, Index: 30}, logconf.Position{Term: 2, Index: 12}
	h := started("", committedUpTo(2, ofRival), committedUpTo(3, ofFriend))
	assert.False(t, h.Supports(ofFriend, at(0)))

	h.contradictedBy(2)
	h.Learn(committedUpTo(2, logconf.Position{Term: 7, Index: 40}), logOf(10), three)
	assert.True(t, h.Rival(2), "it has only appended entries")
	assert.False(t, h.Rival(3))
	assert.True(t, h.Supports(ofFriend, at(0)))
	assert.False(t, h.Supports(logOf(10).End(), at(0)), "it lacks what the third member has committed")
}

func TestRival_CountsAgainWithAnotherLog(t *testing.T) {
	h := started("", committedUpTo(2, logconf.Position{Term: 7, Index: 30}))
	h.contradictedBy(2)

	replayed := logconf.Position{Term: 9, Index: 20}
	h.Learn(committedUpTo(2, replayed), logOf(10), three)
	assert.False(t, h.Rival(2))
	assert.False(t, h.Supports(logOf(10).End(), at(0)))
	assert.True(t, h.Supports(replayed, at(0)))
}
