package membership

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// removalRig has the voters m, w-1 and w-2. Its coordinator holds each Barrier until the test answers it.
type removalRig struct {
	*rig
	held []func(*messages.CommitOutcome)
	w1   *process
	w2   *process
}

func newRemovalRig(t *testing.T, voters ...uint64) *removalRig {
	r := &removalRig{rig: newRig(t, 2)}
	r.Conf.Voters = voters
	r.Spawn("m", messages.CoordinatorPath, func(ctx *runtime.Context, msg any) {
		m, ok := msg.(*messages.Commit)
		if !ok || m.Commands[0].GetBarrier() == nil {
			r.Coordinator(ctx, msg)
			return
		}
		assert.NotEqualValues(t, model.TierCritical, m.Commands[0].GetBarrier().Tier, "it would wait for a standby")
		host, to := ctx.Runtime().(runtime.Host), ctx.Sender()
		r.held = append(r.held, func(o *messages.CommitOutcome) {
			o.Proposal, o.Result = m.Commands[0].Proposal, &messages.CommandResult{}
			host.System().Root.Send(to, &messages.CommitReply{
				Header: messages.ReplyHeader(m.Header), Outcomes: []*messages.CommitOutcome{o},
			})
		})
	})
	r.Start("m", messages.MembershipPath, func() runtime.Actor { return New(r.cfg) })
	r.w1, r.w2 = r.process("w-1", "w-1", 5, 1), r.process("w-2", "w-2", 5, 2)
	r.setVoters(voters...)
	return r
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
	require.Len(t, r.held, 1)
	assert.Zero(t, r.withoutLogAt(r.w1), "the entry is in flight")

	r.setVoters(1)
	require.Len(t, r.held, 2, "each removal needs its own entry")
	r.held[0](&messages.CommitOutcome{Index: 50})
	assert.Zero(t, r.withoutLogAt(r.w2), "that entry may precede the second removal")

	r.held[1](&messages.CommitOutcome{Index: 60})
	assert.EqualValues(t, 60, r.withoutLogAt(r.w2))
}

func TestMembership_ANewMasterConfirmsEarlierRemovalsUntilItsEntryIsCommitted(t *testing.T) {
	r := newRemovalRig(t, 1, 101)
	assert.Zero(t, r.withoutLogAt(r.w1))
	require.Len(t, r.held, 1)
	r.held[0](&messages.CommitOutcome{Dropped: true})
	assert.Zero(t, r.withoutLogAt(r.w1))
	require.Len(t, r.held, 2, "the dropped entry is proposed again")
	r.held[1](&messages.CommitOutcome{Index: 60})
	assert.EqualValues(t, 60, r.withoutLogAt(r.w1))
	assert.Zero(t, r.withoutLogAt(r.w2), "a voter")
}

func TestMembership_AVoterWhoseRowLacksItsRaftIDKeepsItsLog(t *testing.T) {
	r := newRemovalRig(t, 1, 100, 101)
	r.setVoters(1, 100)
	r.held[0](&messages.CommitOutcome{Index: 50})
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
