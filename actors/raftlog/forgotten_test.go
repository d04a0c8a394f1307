package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// Only the former leader knows what the voter had. Its answer comes after the new leader has filled the log again.
func TestLog_AVoterLearnsFromAFormerLeaderThatItHasLostEntries(t *testing.T) {
	for _, restored := range []bool{true, false} {
		r := newRig(t, 1, 3, 3)
		r.proposeMany(10)
		former := r.leader()
		voter, next := r.others(former)[0], r.others(former)[1]
		old := voter.copyDisk()
		r.proposeMany(10)
		if !restored {
			old = voter.copyDisk()
		}
		voter.node.Crash(false)
		former.ask(&messages.TransferLeadership{Header: &messages.Header{}, RaftId: next.id})
		r.until("leadership did not move", next.leads)
		r.world.Partition(voter.node.ID(), former.node.ID())
		voter.restoreDisk(old)
		r.proposeMany(10)
		r.world.HealAll()
		r.world.Run(3 * time.Second)
		require.Equal(t, restored, voter.file.GaveUpLog != "", "whether it gives up its Raft id")
	}
}

// forgetVote elects a leader while one voter is cut off, and returns the other voter's disk from before its vote.
func (r *rig) forgetVote() (elected, voter, cutOff *member, old disk) {
	r.proposeMany(10)
	cutOff = r.leader()
	elected, voter = r.others(cutOff)[0], r.others(cutOff)[1]
	disks := map[*member]disk{elected: elected.copyDisk(), voter: voter.copyDisk()}
	r.world.Isolate(cutOff.node.ID())
	r.until("there is no election", func() bool { return elected.leads() || voter.leads() })
	if voter.leads() {
		elected, voter = voter, elected
	}
	r.world.Run(2 * time.Second) // the former leader steps down
	return elected, voter, cutOff, disks[voter]
}

// Two logs with different entries of one term would be taken for equal.
func TestLog_AForgottenVoteDoesNotElectASecondLeaderOfItsTerm(t *testing.T) {
	for seed := range uint64(6) {
		r := newRig(t, seed, 3, 3)
		elected, voter, _, old := r.forgetVote()
		term := elected.leading.Term
		elected.node.Crash(false)
		voter.restoreDisk(old)
		clear(r.meant) // no running node knows the entries of that term
		r.world.HealAll()
		require.Greater(t, r.leader().leading.Term, term, "seed %d: two leaders of one term", seed)
	}
}

func TestLog_AVoterDoesNotVoteInATermWhoseLeaderItHasHeard(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	elected, voter, _, old := r.forgetVote()
	kind, term := raftpb.MessageType_MsgHeartbeat, elected.leading.Term
	elected.node.Crash(false)
	voter.restoreDisk(old)
	r.world.Run(10 * rigTick)
	heartbeat, err := proto.Marshal(&raftpb.Message{Type: &kind, From: &elected.id, To: &voter.id, Term: &term})
	require.NoError(t, err)
	voter.say(elected.id, func(m *messages.RaftMessages) { m.Messages = [][]byte{heartbeat} })
	r.until("it does not follow", func() bool { return voter.leading.GetLeader() == elected.name })
	r.until("it does not forget the leader", func() bool { return voter.leading.GetLeader() == "" })
	clear(r.meant)
	r.world.HealAll()
	require.Greater(t, r.leader().leading.Term, term, "two leaders of one term")
}

func TestLog_ATermThatAllVotersHaveForgottenIsNotUsedAgain(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	r.proposeMany(10)
	var disks []disk
	for _, m := range r.members {
		disks = append(disks, m.copyDisk())
	}
	r.leader().node.Crash(false)
	term := r.leader().leading.Term
	for i, m := range r.members {
		m.restoreDisk(disks[i])
	}
	clear(r.meant)
	require.NotEqual(t, term, r.leader().leading.Term, "two leaders of one term")
}

// The new leader has truncated the place where the logs part, and its snapshot ends below the former leader's log.
func TestLog_AVoterGivesUpALogThatAShorterSnapshotContradicts(t *testing.T) {
	r := newRig(t, 1, 3, 3)
	r.proposeMany(10)
	former := r.leader()
	others := r.others(former)
	old, common := []disk{others[0].copyDisk(), others[1].copyDisk()}, former.wal.Last()
	r.proposeMany(200)
	former.flush()
	former.node.Crash(false)
	for i, m := range others {
		m.restoreDisk(old[i])
	}
	clear(r.meant)
	leader := r.leader()
	leader.termStarts = []*messages.TermStart{{Term: leader.leading.Term, Index: common + 1}}
	for range 2 {
		r.commands(40)
		leader.takeSnapshot()
	}
	r.until("the log is not truncated", func() bool { return leader.wal.First() > common+1 })
	former.node.Restart()
	r.until("it keeps its log", func() bool { return former.file.GaveUpLog != "" })
	require.Equal(t, common+1, former.file.ReplacedFrom)
}
