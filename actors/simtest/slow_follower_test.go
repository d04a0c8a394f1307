package simtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors"
	"tiercel/actors/runtime/sim"
	rules "tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// newSlowVoterProbe makes a cluster of three that takes a snapshot after about 35 entries of 1 KiB. It records the
// applied index of each catalog that a host loads.
func newSlowVoterProbe(t *testing.T, seed uint64, loads map[*host][]uint64) *probe {
	return newProbeWith(t, Params{Seed: seed, Nodes: 3, Still: true, NoArchive: true}, func(p *probe) {
		s := p.story
		for n := 1; n <= 3; n++ {
			h := &host{story: s, number: n, name: model.NodeID(fmt.Sprint("n-", n))}
			h.tune = func(opt *actors.Options) {
				opt.SnapshotEveryBytes, opt.SnapshotChunkBytes, opt.LogMemoryBytes = 32<<10, 4<<10, 64<<10
				opt.MaxVolumeBytes, opt.CapacityBytes, opt.HashEvery = 1<<20, 64<<20, 100
				loaded := opt.CatalogLoaded
				opt.CatalogLoaded = func(c *rules.Catalog, conf func() *raftpb.ConfState) {
					loaded(c, conf)
					if c != nil {
						loads[h] = append(loads[h], c.Applied())
					}
				}
			}
			s.hosts = append(s.hosts, h)
			h.node = s.world.AddNodeAt(s.freshAddress(), h.name, vfs.NewMemFS(seed<<8+uint64(n)), 1, h.boot)
			h.keepUp()
		}
	})
}

func TestStory_ASlowVoterCatchesUpFromOneSnapshotWhileClientsKeepWriting(t *testing.T) {
	// From the offer of a snapshot to its confirmation, four messages cross the slow link. Meanwhile the log grows by
	// more than two distances between snapshots, which the leader always keeps, and by less than its limit of four.
	const delay, writeEvery = 200 * time.Millisecond, 9 * time.Millisecond
	dir := "/sessions/" + strings.Repeat(strings.Repeat("x", 200)+"/", 4) // the master's own entries are much smaller
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			loads := map[*host][]uint64{}
			p := newSlowVoterProbe(t, 4200+seed, loads)
			s, world := p.story, p.story.world
			world.Run(25 * heartbeatInterval) // leadership has moved to the best candidate
			leader := s.master()
			slow, term := s.other(leader), leader.catalog.Cluster().Term
			p.host, loads[slow] = leader, nil
			slow.turnOff(false)

			writing, due := true, uint64(0) // due is what the leader had applied one round trip ago
			var write func()
			write = func() {
				if writing {
					p.sendTier(fmt.Sprint(dir, p.next%8), "value", model.TierImportant)
					applied := leader.catalog.Applied()
					world.At(2*delay, func() { due = applied })
					world.At(writeEvery, write)
				}
			}
			write()
			world.Run(12 * delay) // more entries than the leader keeps for a follower

			world.SetDelay(leader.name, slow.name, sim.Span{Min: delay, Max: delay})
			world.SetDelay(slow.name, leader.name, sim.Span{Min: delay, Max: delay})
			slow.turnOn()
			p.got = nil
			since := world.Elapsed()
			caughtUp := world.RunUntil(func() bool { return slow.catalog != nil && slow.catalog.Applied() >= due },
				20*delay)
			require.True(t, caughtUp, "the slow voter does not catch up; it loaded catalogs at %v", loads[slow])
			require.Len(t, loads[slow], 2, "the slow voter does not catch up from its own catalog and one snapshot")
			require.InEpsilon(t, int((world.Elapsed()-since)/writeEvery), len(p.got), 0.2, "the writes have stalled")
			for _, reply := range p.got {
				require.Nil(t, reply.(*messages.PutReply).Error)
			}
			require.Equal(t, term, leader.catalog.Cluster().Term, "the leader has changed")
			require.True(t, slow.votes(), s.state())

			writing = false
			s.heal()
			s.checkAgreement()
			require.Empty(t, s.bad)
		})
	}
}
