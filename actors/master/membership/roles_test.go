package membership

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// removalRig has the voters m, w-1 and w-2. Its log has committed 10 entries, and has 12.
type removalRig struct {
	*rig
	w1, w2 *process
}

func newRemovalRig(t *testing.T, voters ...uint64) *removalRig {
	r := &removalRig{rig: newRig(t, 2)}
	r.Conf.Voters = voters
	r.setLog(10, 12)
	r.begin()
	r.w1, r.w2 = r.process("w-1", "w-1", 5, 1), r.process("w-2", "w-2", 5, 2)
	r.setVoters(voters...)
	return r
}

func (r *removalRig) setLog(committed, last uint64) {
	r.Committed, r.Progress = committed, []*messages.LogProgress{{RaftId: 1, Match: last, RecentlyActive: true}}
}

// commit lets the log commit all its entries up to an index, and waits until the actor has seen that.
func (r *removalRig) commit(index uint64) {
	r.setLog(index, index)
	r.World.Run(rigInterval)
}

func (r *removalRig) barriers() (n int) {
	for _, cmd := range r.Logged {
		if b := cmd.GetBarrier(); b != nil {
			assert.NotEqualValues(r.T, model.TierCritical, b.Tier, "it would wait for a standby")
			n++
		}
	}
	return n
}

// setVoters changes the log, and waits until the actor has seen that.
func (r *removalRig) setVoters(voters ...uint64) {
	r.Conf.Voters = voters
	r.World.Run(rigInterval)
}

// withoutLogAt sends a heartbeat, and returns that field of its acknowledgement.
func (r *removalRig) withoutLogAt(p *process) uint64 {
	p.received = nil
	p.beat()
	r.World.Run(rigInterval / 10)
	ack, ok := newest[*messages.HeartbeatAck](p)
	require.True(r.T, ok)
	require.Nil(r.T, ack.Error)
	return ack.WithoutLogAt
}

// A voter that does not know that the removal is committed still needs the vote of the removed node.
func TestMembership_TellsARemovedVoterOnlyAfterALaterEntryIsCommitted(t *testing.T) {
	r := newRemovalRig(t, 1, 100, 101)
	r.setVoters(1, 101)
	assert.Equal(t, 1, r.barriers(), "an idle log would commit nothing")
	r.commit(12)
	assert.Zero(t, r.withoutLogAt(r.w1), "these entries may precede the removal")
	r.commit(13)
	assert.EqualValues(t, 13, r.withoutLogAt(r.w1))

	r.setVoters(1)
	assert.Zero(t, r.withoutLogAt(r.w2), "each removal needs its own entry")
	r.commit(14)
	assert.EqualValues(t, 14, r.withoutLogAt(r.w2))
}

func TestMembership_ANewMasterWaitsForAnEntryBeforeItTellsOfEarlierRemovals(t *testing.T) {
	r := newRemovalRig(t, 1, 101)
	assert.Zero(t, r.withoutLogAt(r.w1))
	r.commit(13)
	assert.EqualValues(t, 13, r.withoutLogAt(r.w1))
	assert.Zero(t, r.withoutLogAt(r.w2), "a voter")
}

func TestMembership_AVoterWhoseRowLacksItsRaftIDKeepsItsLog(t *testing.T) {
	r := newRemovalRig(t, 1, 100, 101)
	r.setVoters(1, 100)
	r.commit(13)
	beat := &messages.Heartbeat{
		Header: &messages.Header{}, Node: "w-1", Incarnation: 5, Boot: 1, Address: "w-1", Worker: r.w1.row(),
		Capacity: &messages.CapacityReport{Disk: "w-1"}, ClusterId: "c",
	}
	r.Row("w-1").RaftId = 0
	r.World.Run(rigInterval)
	r.w1.send(messages.MembershipPath, beat)
	r.World.Run(rigInterval / 10)
	ack, ok := newest[*messages.HeartbeatAck](r.w1)
	require.True(t, ok)
	require.Nil(t, ack.Error)
	assert.Zero(t, ack.WithoutLogAt)
}

// The heartbeat may be from before the node left the log, and returned to it under its present id.
func TestMembership_AProcessDoesNotChangeTheRaftIDOfAMemberOfTheLog(t *testing.T) {
	r := newRemovalRig(t, 1, 100, 101)
	send := func() {
		row := r.w1.row()
		row.RaftId = 7
		r.w1.send(messages.MembershipPath, &messages.Heartbeat{
			Header: &messages.Header{}, Node: "w-1", Incarnation: 5, Boot: 1, Address: "w-1", Worker: row,
			Capacity: &messages.CapacityReport{Disk: "w-1"}, ClusterId: "c",
		})
		r.World.Run(rigInterval / 10)
	}
	send()
	assert.EqualValues(t, 100, r.Row("w-1").RaftId)
	r.setVoters(1, 101)
	send()
	assert.EqualValues(t, 7, r.Row("w-1").RaftId)
}
