package simtest

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors"
	rules "tiercel/cluster/catalog"
	"tiercel/store/snapshot"
)

// indexStory is a cluster of three. Its victim has a stored index, takes no more snapshots, and keeps all of its index
// at the next boot.
type indexStory struct {
	*probe
	victim *host
	paths  []string
	loads  []uint64 // applied index of each catalog that the victim has loaded since its last boot
}

func newIndexStory(t *testing.T, seed uint64) *indexStory {
	s := &indexStory{probe: newProbeOf(t, Params{Seed: seed, Nodes: 3, Still: true, StoredIndex: true})}
	s.victim = s.story.hosts[seed%2*2]
	s.victim.tune = func(opt *actors.Options) {
		loaded := opt.CatalogLoaded
		s.loads, opt.SnapshotEveryBytes = nil, 1<<30
		opt.CatalogLoaded = func(c *rules.Catalog, conf func() *raftpb.ConfState) {
			loaded(c, conf)
			if c != nil {
				s.loads = append(s.loads, c.Applied())
			}
		}
	}
	s.write("first")
	s.victim.turnOff(true) // every second boot loses what the index has not flushed
	s.victim.turnOn()
	s.write("second")
	return s
}

// write stores files in a formed cluster, and waits until all catalogs have them.
func (s *indexStory) write(dir string) {
	s.t.Helper()
	s.story.world.Run(2 * time.Second)
	require.True(s.t, s.story.world.RunUntil(func() bool { return s.story.formed(3) }, time.Minute), s.story.state())
	s.host = s.story.master()
	s.paths = append(s.paths, s.putMany(dir, 10)...)
	require.True(s.t, s.story.checkAgreement(), s.story.bad)
}

func (s *indexStory) newestSnapshot() uint64 {
	indexes, err := snapshot.List(s.victim.node.FS())
	require.NoError(s.t, err)
	return slices.Max(indexes)
}

// requireIntact checks that the victim applies new entries, agrees with the others, and serves every file.
func (s *indexStory) requireIntact() {
	s.t.Helper()
	s.write("last")
	require.Contains(s.t, s.story.holders(), s.victim)
	s.host = s.victim
	s.requireThere(s.paths)
	require.Empty(s.t, s.story.bad)
}

func TestStory_AStoredIndexContinuesBeyondItsSnapshotAfterARestart(t *testing.T) {
	for seed := range uint64(2) {
		s := newIndexStory(t, 4100+seed)
		applied, id := s.victim.catalog.Applied(), s.victim.data.Dir.Identity().RaftID
		s.victim.turnOff(false)
		require.Less(t, s.newestSnapshot(), applied)
		s.victim.turnOn()
		s.requireIntact()
		require.Equal(t, []uint64{applied}, s.loads, "the index was not continued")
		require.Equal(t, id, s.victim.data.Dir.Identity().RaftID)
	}
}

func TestStory_AStoredIndexAheadOfARolledBackLogIsRebuilt(t *testing.T) {
	for seed := range uint64(2) {
		s := newIndexStory(t, 4110+seed)
		old := s.victim.copyDisk()
		s.write("rolled-back")
		applied, id := s.victim.catalog.Applied(), s.victim.data.Dir.Identity().RaftID
		s.victim.turnOff(false)
		require.NoError(t, s.victim.putBack(old.disk, "log", "snapshots"))
		newest := s.newestSnapshot()
		s.story.world.Run(2 * time.Second) // the others have a master
		s.victim.turnOn()
		s.story.world.RunUntil(func() bool { return len(s.loads) >= 2 }, time.Minute)
		require.Equal(t, []uint64{applied, newest}, s.loads, "the index was not rebuilt")
		require.True(t, s.story.world.RunUntil(func() bool {
			return s.victim.votes() && s.victim.data.Dir.Identity().RaftID != id
		}, time.Minute), s.story.state())
		s.requireIntact()
	}
}
