package logconf

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
)

func TestOtherStandbys(t *testing.T) {
	for name, c := range map[string]struct {
		conf *raftpb.ConfState
		want int
	}{
		"two nodes":    {&raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{2}}, 0},
		"replacement":  {&raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{2, 3}}, 1},
		"promotion":    {&raftpb.ConfState{Voters: []uint64{1, 2, 3, 4, 5}, VotersOutgoing: []uint64{1}}, 3},
		"three voters": {&raftpb.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}}, 0},
	} {
		assert.Equal(t, c.want, OtherStandbys(c.conf, 2), name)
		assert.Zero(t, OtherStandbys(c.conf, 1), name)
	}
}

func TestReplacement_WaitsForWhatTheLeavingStandbyConfirmed(t *testing.T) {
	var r Replacement
	now, conf := time.Unix(1, 0), &raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{2, 3}}
	prepare := func(match ...uint64) error {
		return r.Prepare(now, conf, []uint64{1, 3}, func(id uint64) uint64 { return match[id-1] })
	}
	require.ErrorContains(t, prepare(10, 11, 10), "behind 11")
	assert.True(t, r.Leaving(2))
	assert.False(t, r.Leaving(3))

	now = now.Add(2 * ReplacementTimeout)
	r.Expire(now)
	assert.False(t, r.Leaving(2))
	require.ErrorContains(t, prepare(20, 20, 11), "behind 20", "the old standby has confirmed more writes")

	require.NoError(t, prepare(30, 30, 20), "later writes wait for the successor")
	r.Expire(now.Add(ReplacementTimeout))
	assert.True(t, r.Leaving(2))
}
