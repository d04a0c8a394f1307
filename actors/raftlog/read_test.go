package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// read asks for the index at which a read may be answered.
func (m *member) read(request uint64) {
	m.ask(&messages.ReadIndex{Header: &messages.Header{Request: request}})
}

// reads are the answers to one question.
func (m *member) reads(request uint64) (out []*messages.ReadIndexReply) {
	for _, x := range m.received {
		if r, ok := x.(*messages.ReadIndexReply); ok && r.Header.GetRequest() == request {
			out = append(out, r)
		}
	}
	return out
}

func TestLog_AReadAfterARestartSeesAllThatWasAppliedBefore(t *testing.T) {
	for seed := range uint64(30) {
		r := newRig(t, seed, 1, 1)
		m := r.leader()
		for range 20 {
			m.propose()
			r.world.Run(time.Millisecond)
		}
		r.until("they are not applied", func() bool { return len(m.now.proposals) == 20 })
		before := m.now.applied
		m.restart(true)
		for request := uint64(1); !m.leads(); request++ {
			m.read(request)
			r.world.Run(100 * time.Microsecond)
		}
		r.world.Run(100 * time.Millisecond)
		answered := 0
		for _, x := range m.received {
			if read, ok := x.(*messages.ReadIndexReply); ok && read.Error == nil {
				answered++
				require.GreaterOrEqual(t, read.Index, before,
					"seed %d: a lone voter that was restarted does not know yet what is committed", seed)
			}
		}
		assert.Positive(t, answered, "no read came while it waited")
	}
}

func TestLog_AReadWaitsUntilTheCatalogHasAnEntryOfTheOwnTerm(t *testing.T) {
	r := newRig(t, 1, 1, 1)
	m := r.leader()
	m.mute = true // its catalog does not catch up after the restart
	m.restart(true)
	r.until("it does not lead again", func() bool { return m.leading != nil && m.leading.Leading })
	m.read(9)
	r.world.Run(time.Second)
	assert.Empty(t, m.reads(9))

	m.mute = false
	m.propose()
	r.until("the read is not answered", func() bool { return len(m.reads(9)) == 1 })
	assert.Nil(t, m.reads(9)[0].Error)
}

func TestLog_ReadsUnderWayAreRefusedWhenTheQuorumIsOutOfContact(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	m := r.leader()
	r.world.Isolate(m.node.ID())
	m.read(9)
	n := m.propose()
	r.until("the read hangs", func() bool { return len(m.reads(9)) > 0 })
	assert.Equal(t, "no_master", m.reads(9)[0].Error.GetCode())
	r.until("it still says that it leads", func() bool { return !m.leading.Leading })
	assert.False(t, m.applied(n))
}

// The read waits for an entry of the own term, and the leader loses its quorum meanwhile.
func TestLog_AReadThatWasRefusedIsNotAnsweredOnceMoreLater(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	for _, m := range r.members {
		m.mute = true
	}
	first := r.members[0]
	r.until("nobody leads", func() bool {
		for _, m := range r.members {
			if m.leading != nil && m.leading.Leading {
				first = m
				return true
			}
		}
		return false
	})
	first.read(9)
	r.world.Isolate(first.node.ID())
	r.until("the read hangs", func() bool { return len(first.reads(9)) > 0 })
	r.world.HealAll()
	for _, m := range r.members {
		m.mute = false
		m.sayApplied() // a leader that was elected meanwhile waits for it
	}
	r.command()
	for range 20 { // until it leads again
		if m := r.leader(); m != first {
			m.ask(&messages.TransferLeadership{Header: &messages.Header{Request: 1}, RaftId: first.id})
			r.world.Run(time.Second)
		}
	}
	require.Same(t, first, r.leader())
	r.command()
	require.Len(t, first.reads(9), 1)
	assert.Equal(t, "no_master", first.reads(9)[0].Error.GetCode())
}

func TestLog_ANewLeaderIsNotReadyByWhatItAppliesOfEarlierTerms(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	r.command()
	old := r.leader()
	for _, m := range r.members {
		m.mute = m != old
	}
	for range 5 {
		old.propose()
		r.world.Run(10 * time.Millisecond)
	}
	old.node.Crash(false)
	var next, other *member
	r.until("nobody follows", func() bool {
		for _, m := range r.members {
			if m != old && m.leading.GetLeading() {
				next = m
			}
		}
		return next != nil
	})
	for _, m := range r.members {
		if m != old && m != next {
			other = m
		}
	}
	other.node.HangDisk(200 * time.Millisecond) // so that nothing of the new term is committed
	next.mute = false
	next.sayApplied()
	r.world.Run(20 * time.Millisecond)
	assert.False(t, next.leading.OwnTermApplied, "it may lack what the old leader had committed")
	r.until("it is never ready", func() bool { return r.leader().leads() })
}

func TestLog_OnlyALoneVoterOffersAReadIndexWithoutAQuorumCheck(t *testing.T) {
	r := newRig(t, 1, 3, 1)
	m := r.leader()
	first := m.readIndex
	require.NotZero(t, first)
	r.command()
	require.Equal(t, first, m.readIndex, "without learners, lookups do not wait for new entries")

	m.mute = true
	m.restart(true)
	r.until("it does not lead again", func() bool { return m.leading.GetLeading() })
	require.Zero(t, m.readIndex, "it does not know yet what is committed")
	m.mute = false
	m.sayApplied()
	r.command()
	require.Greater(t, m.readIndex, first+1, "it covers the entries of earlier terms")

	all := []uint64{m.id, r.members[1].id, r.members[2].id}
	require.Nil(t, m.change(all[:1], all[1:]))
	r.world.Run(2 * time.Second)
	r.command()
	require.Equal(t, m.now.applied, m.readIndex, "learners cannot elect a leader, but they serve reads")
	require.Nil(t, m.change(all, nil))
	r.until("the voters do not change", func() bool { return len(m.now.conf.Voters) == 3 })
	for _, each := range r.members {
		require.Zero(t, each.readIndex, "the other voters could have elected a new leader")
	}
}
