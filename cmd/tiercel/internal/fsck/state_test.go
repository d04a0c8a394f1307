package fsck

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/logconf"
	"tiercel/store/wal"
)

func TestCheck_TheLastEntryCountsAsCommittedOnlyWhileTheNodeIsTheOnlyVoter(t *testing.T) {
	for name, c := range map[string]struct {
		voters, learners []uint64 // added after the snapshot
		unapplied        uint64
	}{
		"a learner was added": {learners: []uint64{2}},
		"voters were added":   {voters: []uint64{2, 3}, unapplied: 1},
	} {
		r := newRig(t)
		self := r.dir.Identity().RaftID
		data, err := proto.Marshal(
			logconf.Change(&raftpb.ConfState{Voters: []uint64{self}}, append(c.voters, self), c.learners))
		require.NoError(t, err)
		const kind = uint8(raftpb.EntryType_EntryConfChangeV2)
		change := wal.Entry{Index: r.wal.Last() + 1, Term: 1, Kind: kind, Data: data}
		require.NoError(t, r.wal.Append(nil, []wal.Entry{change}, true))
		require.NoError(t, r.catalog.Advance(change.Index))
		r.put("default", "/vectors/x", 2, "vector")
		r.stop(true)

		report := r.check(false)
		assert.Empty(t, problems(report), name)
		assert.Equal(t, report.LogLast-c.unapplied, report.Applied, name)
	}
}
