package reads

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestConfirmed_NeedsAMajorityThatFollowsTheLeaderInItsTerm(t *testing.T) {
	type reply = messages.PollLeaderReply
	leader := &reply{RaftId: 1, Leader: 1, Term: 7, Index: 9}
	for id := range uint64(4) {
		leader.Voters = append(leader.Voters, &messages.Peer{RaftId: id + 1})
	}
	half := []*reply{leader, {RaftId: 2, Leader: 1, Term: 7}}
	assert.True(t, Confirmed(leader, append(half, &reply{RaftId: 3, Leader: 1, Term: 7})))
	assert.False(t, Confirmed(nil, half), "the leader has not replied")
	for name, third := range map[string]*reply{
		"a duplicate":        half[1],
		"a learner":          {RaftId: 5, Leader: 1, Term: 7},
		"a later term":       {RaftId: 3, Leader: 1, Term: 8},
		"a restarted voter":  {RaftId: 3, Term: 7},
		"another leader":     {RaftId: 3, Leader: 4, Term: 7},
		"another generation": {RaftId: 3, Leader: 1, Term: 7, Generation: 1},
	} {
		assert.False(t, Confirmed(leader, append(half, third)), name)
	}
}
