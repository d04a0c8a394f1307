package raftlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/logconf"
	"tiercel/messages"
	"tiercel/store/wal"
)

// deposedLeader returns an isolated former leader whose log ends with entries that were never committed. The other
// members have committed different entries at these indexes.
func (r *rig) deposedLeader() *member {
	r.proposeMany(3)
	old := r.leader()
	r.world.Isolate(old.node.ID())
	for range 5 {
		old.propose()
	}
	r.until("the leader does not step down", func() bool { return !old.leads() })
	for range 8 {
		r.command()
	}
	return old
}

func TestLog_ADeposedLeaderNeverTreatsItsStaleTailAsCommitted(t *testing.T) {
	for name, prepare := range map[string]func(*member){
		"slow disk": func(m *member) { m.node.SlowDisk(300*time.Millisecond, 3*time.Second) },
		// The catalog then gets its entries from the disk, while the stale tail is being overwritten.
		"restarted catalog": func(m *member) {
			m.rig.until("no entries arrive", func() bool { return m.log.ready != nil && len(m.log.ready.entries) > 0 })
			m.reload()
		},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(12) {
				r := newRig(t, seed, 3, 3)
				old := r.deposedLeader()
				r.world.HealAll()
				prepare(old)
				r.world.Run(5 * time.Second)
				require.NoError(t, old.node.Halted(), "seed %d", seed)
				require.False(t, r.leader().log.history.Leaving(old.id), "seed %d", seed)
				require.Equal(t, r.leader().now.proposals, old.now.proposals, "seed %d", seed)
			}
		})
	}
}

// isolatedFollower returns an idle follower, and its leader. From now on, only the test sends messages to the follower.
func isolatedFollower(t *testing.T) (follower, leader *member) {
	r := newRig(t, 1, 3, 3)
	r.proposeMany(3)
	r.world.Run(time.Second)
	follower = r.others(r.leader())[0]
	r.world.Isolate(follower.node.ID())
	return follower, r.leader()
}

// receive delivers a Raft message in the name of another member.
func (m *member) receive(from *member, kind raftpb.MessageType, msg *raftpb.Message) {
	msg.Type, msg.From, msg.To = &kind, &from.id, &m.id
	data, err := proto.Marshal(msg)
	require.NoError(m.rig.t, err)
	m.say(from.id, func(frame *messages.RaftMessages) { frame.Messages = [][]byte{data} })
	m.rig.world.Run(2 * rigTick)
}

// receiveEntries delivers the entries of a term that follow prev.
func (m *member) receiveEntries(from *member, term uint64, prev logconf.Position, commit uint64, entries ...wal.Entry) {
	msg := &raftpb.Message{Term: &term, Index: &prev.Index, LogTerm: &prev.Term, Commit: &commit}
	for i, e := range entries {
		e.Index, e.Term = prev.Index+1+uint64(i), term
		msg.Entries = append(msg.Entries, toRaft(&e))
	}
	m.receive(from, raftpb.MessageType_MsgApp, msg)
}

func TestLog_APendingChangeOfVotersIsNotAppliedOnTopOfANewerSnapshot(t *testing.T) {
	m, leader := isolatedFollower(t)
	end, conf := m.log.ownLog().End(), m.log.conf
	addLearner, err := proto.Marshal(logconf.Change(conf, conf.Voters, []uint64{4}))
	require.NoError(t, err)
	m.node.HangDisk(10 * rigTick)
	m.receiveEntries(leader, end.Term, end, end.Index+1,
		wal.Entry{Kind: uint8(raftpb.EntryType_EntryConfChangeV2), Data: addLearner})

	later := state{applied: end.Index + 10, term: end.Term, conf: conf} // the learner was removed again
	leader.snapshots = append(leader.snapshots, later)
	m.receive(leader, raftpb.MessageType_MsgSnap, &raftpb.Message{Term: &end.Term, Snapshot: &raftpb.Snapshot{
		Metadata: &raftpb.SnapshotMetadata{ConfState: conf, Index: &later.applied, Term: &later.term},
	}})
	m.rig.until("the snapshot is not installed", func() bool { return m.log.committed == later.applied })
	require.Empty(t, m.log.node.Status().Config.Learners)
}

func TestLog_EntriesThatContradictAPendingCommitAreNotConfirmed(t *testing.T) {
	m, leader := isolatedFollower(t)
	end := m.log.ownLog().End()
	m.node.HangDisk(10 * rigTick)
	m.receiveEntries(leader, end.Term, end, end.Index+2, wal.Entry{}, wal.Entry{})
	m.receiveEntries(leader, end.Term+1, end, end.Index, wal.Entry{}) // elected by voters with restored disks
	m.rig.until("the entries are not stored", func() bool { return m.log.committed == end.Index+2 })
	if next := m.log.ready; next != nil {
		require.Empty(t, next.Messages)
	}
}

// Otherwise the former leader would report that this node has lost entries, as if its disk had been restored.
func TestLog_ATruncationIsNotDurableBeforeTheTermThatCausedIt(t *testing.T) {
	truncated := 0
	for operations := range 20 {
		m, leader := isolatedFollower(t)
		end := m.log.ownLog().End()
		m.receiveEntries(leader, end.Term, end, end.Index, wal.Entry{Data: make([]byte, 2<<10)}, wal.Entry{})
		require.Equal(t, end.Index+2, m.wal.Last())
		m.node.CrashAfter(operations, true)
		m.receiveEntries(leader, end.Term+1, end, end.Index, wal.Entry{})
		m.node.Crash(true)
		_, rec, err := wal.Open(m.node.FS(), wal.Options{ReadOnly: true})
		require.NoError(t, err)
		if rec.Last == end.Index {
			truncated++
			require.Equal(t, end.Term+1, rec.State.Term, "power loss after %d operations", operations)
		}
	}
	require.Positive(t, truncated)
}
