package raftlog

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/messages"
)

// change asks for a set of voters and learners and returns the answer.
func (m *member) change(voters, learners []uint64) *messages.Error {
	m.rig.t.Helper()
	m.rig.proposed++
	request := m.rig.proposed
	m.ask(&messages.ChangeVoters{
		Header: &messages.Header{Request: request}, Voters: voters, Learners: learners, Cause: "test",
	})
	var reply *messages.ChangeVotersReply
	m.rig.until("no answer to a change of the voters", func() bool {
		last, ok := answerLeader[*messages.ChangeVotersReply](m)
		reply = last
		return ok && last.Header.Request == request
	})
	return reply.Error
}

// hasConfiguration reports whether every one of ids acts under exactly these voters and learners.
func (r *rig) hasConfiguration(ids, voters, learners []uint64) bool {
	for _, m := range r.members {
		c := m.now.conf
		if slices.Contains(ids, m.id) &&
			(len(c.GetVotersOutgoing()) > 0 || !sameIDs(c.GetVoters(), voters) || !sameIDs(c.GetLearners(), learners)) {
			return false
		}
	}
	return true
}

func sameIDs(a, b []uint64) bool {
	a, b = slices.Clone(a), slices.Clone(b)
	slices.Sort(a)
	slices.Sort(b)
	return slices.Equal(a, b)
}

// Each member checks in changeIsDurable that it cannot forget the commit of a change.
func TestLog_VotersAreReplacedOneForOneAndTheCommitOfThatIsDurableFirst(t *testing.T) {
	for seed := range uint64(6) {
		r := newRig(t, seed, 4, 3)
		m := r.leader()
		m.propose()
		require.Nil(t, m.change([]uint64{1, 2, 3}, []uint64{4}))
		r.until("the newcomer does not learn", func() bool {
			return r.hasConfiguration([]uint64{1, 2, 3, 4}, []uint64{1, 2, 3}, []uint64{4})
		})
		leaves := 1 + m.id%3
		stay := slices.DeleteFunc([]uint64{1, 2, 3, 4}, func(id uint64) bool { return id == leaves })
		r.until("the newcomer is not near enough to vote", func() bool { return m.change(stay, nil) == nil })
		r.until("the voters were not replaced", func() bool { return r.hasConfiguration(stay, stay, nil) })

		// The newcomer counts: with it and one other there is a majority.
		for _, other := range r.members {
			if other.id == leaves || other.id == m.id%3+1 {
				other.node.Crash(true)
			}
		}
		n := m.propose()
		r.until("the newcomer does not count", func() bool { return m.applied(n) })
	}
}

func TestLog_AChangeThatCouldLoseTheQuorumIsRefused(t *testing.T) {
	r := newRig(t, 1, 5, 3)
	m := r.leader()
	for name, voters := range map[string][]uint64{"none": nil, "fewer": {1, 2}, "a stranger": {1, 2, 3, 4}} {
		assert.Equal(t, "conflict", m.change(voters, nil).GetCode(), name)
	}
	require.Nil(t, m.change([]uint64{1, 2, 3}, []uint64{4, 5}))
	r.until("they do not learn", func() bool {
		return r.hasConfiguration([]uint64{4, 5}, []uint64{1, 2, 3}, []uint64{4, 5})
	})
	assert.Nil(t, m.change([]uint64{1, 2, 3}, []uint64{4, 5}), "nothing to do is no failure")

	r.members[3].node.Crash(false) // a learner that is not there cannot become a voter
	r.world.Run(time.Second)
	assert.Equal(t, "conflict", m.change([]uint64{1, 2, 3, 4, 5}, nil).GetCode())
}

func TestLog_OneChangeOfTheVotersAtATime(t *testing.T) {
	r := newRig(t, 1, 4, 3)
	m := r.leader()
	for _, other := range r.members {
		if other != m {
			other.node.HangDisk(200 * time.Millisecond)
		}
	}
	require.Nil(t, m.change([]uint64{1, 2, 3}, []uint64{4}))
	refused := m.change([]uint64{1, 2, 3}, nil)
	assert.Nil(t, refused, "as far as is known nobody learns: nothing to do")
	assert.Equal(t, "conflict", m.change([]uint64{1, 2, 3}, []uint64{5}).GetCode())
	r.until("the first change is not made", func() bool {
		return r.hasConfiguration([]uint64{1, 2, 3}, []uint64{1, 2, 3}, []uint64{4})
	})
}

func TestLog_WhoForgotNothingOfAChangeCannotElectItselfUnderTheOldSet(t *testing.T) {
	// Two of the old voters are replaced; the one that leaves and the one that stays must
	// not find a majority of the old set after a power loss.
	for seed := range uint64(6) {
		r := newRig(t, 50+seed, 3, 1)
		m := r.leader()
		require.Nil(t, m.change([]uint64{1}, []uint64{2, 3}))
		r.until("nobody learns", func() bool {
			return r.hasConfiguration([]uint64{1, 2, 3}, []uint64{1}, []uint64{2, 3})
		})
		r.until("nobody catches up", func() bool { return m.change([]uint64{1, 2, 3}, nil) == nil })
		r.until("they do not vote", func() bool { return r.hasConfiguration([]uint64{1}, []uint64{1, 2, 3}, nil) })
		r.members[1].node.Crash(true)
		r.members[2].node.Crash(true)
		m.restart(true)
		r.world.Run(10 * time.Second)
		assert.False(t, m.leads(), "seed %d: it forgot that it is not alone any more", seed)
	}
}

// say sends this node's log what another member would.
func (m *member) say(from uint64, change func(*messages.RaftMessages)) {
	kind, term := raftpb.MessageType_MsgHeartbeat, uint64(900)
	data, err := proto.Marshal(&raftpb.Message{Type: &kind, From: &from, To: &m.id, Term: &term})
	require.NoError(m.rig.t, err)
	msg := &messages.RaftMessages{
		ClusterId: "c", Generation: m.file.Generation, From: from, To: m.id, Node: m.rig.members[from-1].name,
		Messages: [][]byte{data},
	}
	change(msg)
	m.ask(msg)
}

func (m *member) term() uint64 {
	m.received = nil
	m.ask(&messages.DescribeLog{Header: &messages.Header{Request: 1}})
	m.rig.until("no description", func() bool { _, ok := answerLeader[*messages.DescribeLogReply](m); return ok })
	d, _ := answerLeader[*messages.DescribeLogReply](m)
	return d.Term
}

func TestLog_MessagesOfOthersThanItsGroupChangeNothing(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	m := r.leader()
	m.file.Generation = 2
	for _, other := range r.members {
		other.file.Generation = 2
	}
	before := m.term()
	for name, change := range map[string]func(*messages.RaftMessages){
		"another cluster":            func(x *messages.RaftMessages) { x.ClusterId = "d" },
		"another member's":           func(x *messages.RaftMessages) { x.To = 77 },
		"a generation that was left": func(x *messages.RaftMessages) { x.Generation = 1 },
		"it speaks in the name of others": func(x *messages.RaftMessages) {
			x.From = 1 + m.id%3
			x.Messages[0] = []byte("no message")
		},
	} {
		m.say(1+m.id%3, change)
		assert.Equal(t, before, m.term(), name)
	}
	m.say(1+m.id%3, func(x *messages.RaftMessages) { x.Generation = 1 })
	r.until("the sender is not told that it was left behind", func() bool {
		_, ok := answerLeader[*messages.Superseded](m)
		return ok
	})
	notified, _ := answerLeader[*messages.Superseded](m)
	assert.EqualValues(t, 2, notified.Generation)

	m.say(1+m.id%3, func(*messages.RaftMessages) {})
	assert.EqualValues(t, 900, m.term(), "the same message of a member counts")
}

func TestLog_AMemberThatMeetsAHigherGenerationNotesItAndEnds(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	m := r.leader()
	m.say(1+m.id%3, func(x *messages.RaftMessages) { x.Generation = 4 })
	r.until("it keeps running as a fork", func() bool { return !m.node.Up() })
	assert.ErrorContains(t, m.node.Halted(), "generation 4")
	assert.EqualValues(t, 4, m.file.SupersededBy)
}

// Found by the fuzzer: Raft panics on a short read number, and on one that a majority confirms before it was sent.
func TestLog_ALeaderSurvivesFalseConfirmationsOfReads(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	m := r.leader()
	kind, term := raftpb.MessageType_MsgHeartbeatResp, m.term()
	for _, context := range [][]byte{{1}, {200, 0, 0, 0, 0, 0, 0, 0}} {
		for _, peer := range r.members {
			data, err := proto.Marshal(
				&raftpb.Message{Type: &kind, From: &peer.id, To: &m.id, Term: &term, Context: context})
			require.NoError(t, err)
			m.say(peer.id, func(frame *messages.RaftMessages) { frame.Messages = [][]byte{data} })
		}
	}
	r.world.Run(time.Second)
	assert.True(t, m.leads())
	assert.Equal(t, term, m.term())
}
