package membership

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/cluster/health"
	"tiercel/messages"
)

func TestMembership_AnswersAHeartbeatWithoutLoggingAnything(t *testing.T) {
	r := newRig(t, 2)
	r.Conf.Learners = []uint64{100} // w-1
	r.begin()
	learner, other := r.process("w-1", "w-1", 5, 11), r.process("w-2", "w-2", 5, 12)
	learner.beat()
	other.beat()
	r.World.Run(rigInterval)
	ack, ok := newest[*messages.HeartbeatAck](learner)
	require.True(t, ok)
	assert.Nil(t, ack.Error)
	assert.Len(t, ack.Candidates, 1, "who holds the log hears the order of the voters")
	ack, ok = newest[*messages.HeartbeatAck](other)
	require.True(t, ok)
	assert.Empty(t, ack.Candidates, "and nobody else: it does not campaign")
	assert.Empty(t, r.Logged)
}

func TestMembership_RegistersANewStartOnce(t *testing.T) {
	r := newRig(t, 1)
	r.begin()
	p := r.process("w-1", "w-1", 6, 11)
	for range 3 {
		p.beat()
		r.World.Run(rigInterval)
	}
	require.Len(t, r.Logged, 1)
	assert.EqualValues(t, 6, r.Logged[0].GetRegisterWorker().GetWorker().GetIncarnation())
}

func TestMembership_RefusesWhoHasLeft(t *testing.T) {
	r := newRig(t, 1)
	r.Row("w-1").State = messages.WorkerState_LEFT
	r.begin()
	p := r.process("w-1", "w-1", 6, 11)
	p.beat()
	r.World.Run(rigInterval)
	ack, _ := newest[*messages.HeartbeatAck](p)
	assert.Contains(t, ack.GetError().GetMessage(), "was permanently removed from this cluster")
	assert.Empty(t, r.Logged)
}

// What a node that has lost its log comes back with: it cannot vote under its old id.
func TestMembership_ALaterStartMayComeWithAnotherRaftID(t *testing.T) {
	r := newRig(t, 1)
	p := r.process("w-1", "w-1", 6, 9)
	r.begin()
	row := p.row()
	row.RaftId++
	p.send("membership", &messages.Heartbeat{
		Header: &messages.Header{}, Node: "w-1", Incarnation: 6, Boot: 9, Address: "w-1", Worker: row, ClusterId: "c",
	})
	r.World.Run(rigInterval / 3)
	require.Len(t, r.registrations(), 1)
	assert.Equal(t, row.RaftId, r.registrations()[0].Worker.RaftId)
}

// A node that lost its directory and starts without --join bootstraps a separate cluster. It must not count as a worker
// here, either for the licence or for the storm brake.
func TestMembership_RefusesAHeartbeatOfAnotherCluster(t *testing.T) {
	r := newRig(t, 1)
	p := r.process("stranger", "n-9", 1, 9)
	r.begin()
	p.send("membership", &messages.Heartbeat{
		Header: &messages.Header{}, Node: "n-9", Incarnation: 1, Boot: 9, Address: "stranger", ClusterId: "other",
		Worker: &messages.WorkerRow{Address: "stranger", RaftId: 5, Incarnation: 1},
	})
	r.World.Run(rigInterval)
	ack, ok := newest[*messages.HeartbeatAck](p)
	require.True(t, ok)
	assert.Equal(t, "conflict", ack.Error.GetCode())
	assert.Contains(t, ack.Error.GetMessage(), "belongs to cluster other and this is cluster c")
	assert.Empty(t, r.registrations())
}

func TestMembership_LogsEachStepOfASilentWorkerOnce(t *testing.T) {
	r := newRig(t, 2)
	r.begin()
	p := r.process("w-1", "w-1", 5, 11)
	for range 8 {
		p.beat() // w-2 never does
		r.World.Run(rigInterval)
	}
	var steps []string
	for _, cmd := range r.Logged {
		change := cmd.GetChangeWorkerState()
		steps = append(steps, fmt.Sprintf("%s %s at %d", change.GetNode(), change.GetTo(), change.GetMissed()))
	}
	assert.Equal(t, []string{"w-2 DEGRADED at 3", "w-2 UNREACHABLE at 5"}, steps)
}

func TestMembership_ANewerStartElsewhereIsRefusedWhileTheOriginalAnswers(t *testing.T) {
	for _, seen := range []bool{true, false} { // false: a new master knows the row only
		for _, how := range []string{"beat", "greet"} {
			t.Run(fmt.Sprintf("heard=%v %s", seen, how), func(t *testing.T) {
				r := newRig(t, 2)
				r.begin()
				original, copied := r.process("w-1", "w-1", 5, 11), r.process("elsewhere", "w-1", 6, 12)
				say := copied.beat
				if how == "greet" {
					say = copied.greet
				}
				if seen {
					original.beat()
					r.World.Run(rigInterval / 2)
				}
				say()
				r.World.Run(3 * rigInterval)
				original.beat()
				r.World.Run(rigInterval)
				assert.Empty(t, r.registrations(), "the original is not displaced")
				assert.Equal(t, "w-1", r.Row("w-1").Address)
				refusal := ""
				if ack, ok := newest[*messages.HeartbeatAck](copied); ok {
					refusal = ack.GetError().GetMessage()
				} else if reply, ok := newest[*messages.GreetReply](copied); ok {
					refusal = reply.GetError().GetMessage()
				}
				assert.Contains(t, refusal, "in use at w-1: the data directory was copied")
				ack, ok := newest[*messages.HeartbeatAck](original)
				require.True(t, ok)
				assert.Nil(t, ack.Error, "later heartbeats are accepted")
			})
		}
	}
}

// The row of w-1 knows five starts. A directory that has seen fewer of them is a copy, or that of a restored disk.
func TestMembership_AnOlderStartInTheSamePlaceIsRestoredOnlyIfNobodyElseAnswersThere(t *testing.T) {
	for _, seen := range []bool{true, false} { // false: a new master knows the row only
		r := newRig(t, 1)
		r.begin()
		original, copied := r.process("w-1", "w-1", 5, 11), r.process("elsewhere", "w-1", 4, 12)
		if seen {
			original.beat()
			r.World.Run(rigInterval / 2)
		}
		copied.send("membership", &messages.Greet{
			Header: &messages.Header{}, ClusterId: "c", Node: "w-1", Incarnation: 4, Boot: 12, Address: "w-1",
			Worker: copied.row(),
		})
		r.World.Run(rigInterval)
		reply, ok := newest[*messages.GreetReply](copied)
		require.True(t, ok)
		assert.Contains(t, reply.GetError().GetMessage(), "in use at w-1")
		assert.Empty(t, reply.GetError().GetDetails()[health.StartAbove], "the original lives")

		r = newRig(t, 1)
		r.begin()
		if seen {
			r.process("w-1-before", "w-1", 5, 11).send("membership", &messages.Heartbeat{
				Header: &messages.Header{}, Node: "w-1", Incarnation: 5, Boot: 11, Address: "w-1",
				Worker: original.row(), ClusterId: "c",
			})
			r.World.Run(rigInterval / 2)
		}
		restored := r.process("w-1", "w-1", 4, 12)
		restored.greet()
		r.World.Run(rigInterval)
		reply, ok = newest[*messages.GreetReply](restored)
		require.True(t, ok)
		assert.Equal(t, "5", reply.GetError().GetDetails()[health.StartAbove])
		restored.beat()
		r.World.Run(rigInterval)
		ack, ok := newest[*messages.HeartbeatAck](restored)
		require.True(t, ok)
		assert.Equal(t, "5", ack.GetError().GetDetails()[health.StartAbove],
			"nor is it heard before it has started again")
		assert.Empty(t, r.registrations())
	}
}

func TestMembership_ANodeThatHasMovedIsTakenInWhenNobodyAnswersAtItsOldAddress(t *testing.T) {
	r := newRig(t, 1)
	r.begin()
	original, moved := r.process("w-1", "w-1", 5, 11), r.process("elsewhere", "w-1", 6, 12)
	original.beat()
	r.World.Run(rigInterval / 2)
	original.silent = true
	for range 5 {
		moved.beat()
		r.World.Run(rigInterval)
	}
	require.Len(t, r.registrations(), 1)
	assert.Equal(t, "elsewhere", r.Row("w-1").Address)
	asked := 0
	for _, h := range original.received {
		if _, ok := h.(*messages.AreYouThere); ok {
			asked++
		}
	}
	assert.Equal(t, 1, asked, "once it is in, nobody is asked any more")
	original.beat()
	r.World.Run(rigInterval)
	ack, _ := newest[*messages.HeartbeatAck](original)
	assert.Contains(t, ack.GetError().GetMessage(), "another process uses the identity")
}

func TestMembership_ANodeThatIsHeardAtTwoAddressesIsNoCopy(t *testing.T) {
	r := newRig(t, 1)
	r.Row("w-1").Address = "old-name"
	r.begin()
	byNew := r.process("new-name", "w-1", 6, 12)
	r.process("old-name", "w-1", 6, 12) // the same process answers
	byNew.beat()
	r.World.Run(rigInterval)
	require.Len(t, r.Logged, 1)
	assert.Equal(t, "new-name", r.Row("w-1").Address)
}

func TestMembership_WhoIsInAlreadyIsToldSoWithoutAnotherEntry(t *testing.T) {
	r := newRig(t, 100)
	r.begin()
	p := r.process("newcomer", "newcomer", 1, 77)
	p.greet()
	r.World.Run(2 * rigInterval)
	require.Len(t, r.Logged, 1)
	p.received = nil
	p.greet() // the answer was lost
	r.World.Run(rigInterval)
	reply, ok := newest[*messages.GreetReply](p)
	require.True(t, ok)
	assert.True(t, reply.Accepted)
	assert.Len(t, r.Logged, 1)
	assert.LessOrEqual(t, len(reply.Peers), 1+maxHints, "enough to begin with, not everybody")
}

func TestMembership_WhatTheCatalogRefusesTheNewcomerIsTold(t *testing.T) {
	r := newRig(t, 1)
	r.begin()
	r.Refuse["newcomer"] = "raft_id_taken"
	p := r.process("newcomer", "newcomer", 1, 77)
	p.greet()
	r.World.Run(rigInterval)
	reply, ok := newest[*messages.GreetReply](p)
	require.True(t, ok)
	assert.False(t, reply.Accepted)
	assert.NotNil(t, reply.Error)
}

func TestMembership_ListsWorkersWithTheRanksOfThoseThatCanLead(t *testing.T) {
	r := newRig(t, 3)
	r.Conf.Voters = []uint64{1, 100, 101}
	r.Status.Cluster.Failover = true
	r.begin()
	p := r.process("w-1", "w-1", 5, 11)
	p.beat()
	r.World.Run(rigInterval)
	var list *messages.ListWorkersReply
	r.Spawn("asker", "asker", func(_ *runtime.Context, msg any) {
		if m, ok := msg.(*messages.ListWorkersReply); ok {
			list = m
		}
	})
	host := r.World.Node("asker").Runtime().(runtime.Host)
	host.System().Root.RequestWithCustomSender(host.Peer("m", "membership"),
		&messages.ListWorkers{Header: &messages.Header{}}, host.Local("asker"))
	require.True(t, r.World.RunUntil(func() bool { return list != nil }, 10*time.Second))
	ranks := make(map[string]int32)
	for _, w := range list.Workers {
		ranks[w.Node] = w.CandidateRank
	}
	assert.Equal(t, map[string]int32{"m": 1, "w-1": 0, "w-2": 2, "w-3": -1}, ranks)
}
