package simtest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// join boots a new machine with a large disk of the given type, in a separate rack.
func (p *probe) join(disk string) *host {
	s := p.story
	h := &host{story: s, number: len(s.hosts) + 1, tune: func(opt *actors.Options) {
		opt.Worker.DiskType, opt.Worker.Rack, opt.CapacityBytes = disk, "", 64<<20
	}}
	h.name = model.NodeID(fmt.Sprintf("n-%d", h.number))
	s.hosts = append(s.hosts, h)
	h.node = s.world.AddNode(h.name, vfs.NewMemFS(s.params.Seed<<8+uint64(h.number)), 1, h.boot)
	h.keepUp()
	return h
}

// grown makes a cluster of machines with these types of disk.
func grown(t *testing.T, seed uint64, disks ...string) *probe {
	t.Helper()
	return newProbeWith(t, Params{Seed: seed, Nodes: 2, Still: true, NoArchive: true}, func(p *probe) {
		for _, disk := range disks {
			p.join(disk)
		}
	})
}

// present waits until so many workers are healthy.
func (p *probe) present(n int) {
	p.t.Helper()
	require.True(p.t, p.story.world.RunUntil(func() bool {
		m := p.story.master()
		if m == nil || !p.story.serving() {
			return false
		}
		_, rows := m.catalog.Workers()
		healthy := 0
		for _, row := range rows {
			if row.State == messages.WorkerState_HEALTHY {
				healthy++
			}
		}
		return healthy == n
	}, time.Minute))
}

// members returns where a write went.
func members(r *messages.PutReply) (nodes []string) {
	for _, m := range r.Volumes[0].Members {
		nodes = append(nodes, m.Disk)
	}
	return nodes
}

func (p *probe) explain(tier uint32) *messages.ExplainPlacementReply {
	p.t.Helper()
	r := ask[*messages.ExplainPlacementReply](p, gatewayPath,
		&messages.ExplainPlacement{Header: p.header(), Tier: tier, Bytes: 100})
	require.Nil(p.t, r.Error)
	return r
}

var tierDirs = [...]string{1: "/models/", 2: "/sessions/", 3: "/cache/"}

// checkPlacement writes files of each tier: they must go where explain says.
// It runs between two rounds of the coordinator: a round replaces the estimated sizes of the volumes with the reported
// ones, which may change the choice between an explanation and its write.
func (p *probe) checkPlacement(when string) {
	p.t.Helper()
	round := false
	p.story.world.Tap(func(_, _ model.NodeID, message string, _ int) {
		round = round || message == "tiercel.v1.ReportVolumes"
	})
	require.True(p.t, p.story.world.RunUntil(func() bool { return round }, time.Minute))
	p.story.world.Run(200 * time.Millisecond)
	for tier := uint32(1); tier <= 3; tier++ {
		for n := range 4 {
			said := p.explain(tier)
			r := p.put(fmt.Sprintf("%s%s %d", tierDirs[tier], when, n),
				fmt.Sprintf("value %d %s %d", tier, when, n), nil)
			require.Nil(p.t, r.Error, when)
			require.Equal(p.t, said.Chosen, members(r),
				"%s, tier %d, write %d: explain named other workers", when, tier, n)
		}
	}
}

func TestStory_CriticalFilesHaveAllCopiesAsSoonAsThereAreWorkers(t *testing.T) {
	for seed := range uint64(5) {
		p := grown(t, 700+seed, "ssd")
		require.Len(t, members(p.put("/models/alone", "alone", nil)), 1)
		for range 3 {
			p.join("ssd")
			p.story.world.Run(time.Duration(seed) * 100 * time.Millisecond)
		}
		p.present(4)
		r := p.put("/models/after", "after", nil)
		require.Nil(t, r.Error)
		assert.Len(t, members(r), 3, "seed %d", seed)
		assert.Len(t, r.InSync, 3, "seed %d", seed)
		p.wholeAgain("the file from before gets its copies")
		for _, row := range p.catalogRows() {
			if row.Tier == 1 && row.LiveBytes > 0 {
				assert.Len(t, row.Members, 3, "seed %d: volume %d", seed, row.Id)
			}
		}
		assert.Equal(t, "alone", p.value("/models/alone"))
		p.checkPlacement("at the end")
	}
}

func TestStory_RebuildableFilesGoToTheHardDiskAsSoonAsThereIsOne(t *testing.T) {
	p := grown(t, 710, "ssd")
	first := string(p.host.name)
	require.Equal(t, []string{first}, members(p.put("/cache/before", "before", nil)))
	disk := string(p.join("hdd").name)
	p.join("ssd")
	p.present(3)
	p.story.world.Run(2 * time.Second)
	for n := range 10 {
		value := fmt.Sprintf("value %d", n)
		assert.Equal(t, []string{disk}, members(p.put("/cache/"+value, value, nil)))
		assert.NotEqual(t, disk, members(p.put("/sessions/"+value, value, nil))[0],
			"the primary of important files is an SSD")
	}
	p.checkPlacement("at the end")
}

func TestStory_WritesAreSpreadOverWorkersThatAreAlike(t *testing.T) {
	p := grown(t, 720, "ssd", "ssd", "ssd", "ssd", "ssd")
	p.story.world.Run(2 * time.Second)
	require.Len(t, p.openVolumes(), 15, "one of each tier for each worker")
	for _, dir := range tierDirs[1:] {
		primaries := make(map[string]int)
		for n := range 50 {
			value := fmt.Sprintf("value %s%d", dir, n)
			primaries[members(p.put(dir+value, value, nil))[0]]++
		}
		assert.Len(t, primaries, 5, "%s", dir)
		for node, n := range primaries {
			assert.InDelta(t, 10, n, 3, "%s on %s", dir, node)
		}
	}
}

// Whatever joins, leaves, comes back and fills up: when the cluster has been quiet for a
// while, writes go where explain says, and no volume moves.
func TestStory_InAQuietClusterWritesGoWhereExplainSays(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 3))
			disk := func() string { return diskTypes[rng.IntN(len(diskTypes))] }
			p := grown(t, 730+seed, disk())
			healthy := 1
			for round := range 4 {
				for range 1 + rng.IntN(2) {
					p.join(disk())
					healthy++
				}
				p.present(healthy)
				if away := p.story.anyHost(); rng.IntN(2) == 0 && away != p.host {
					away.node.Crash(true)
					away.node.Restart()
					p.present(healthy)
				}
				p.story.world.Run(20 * time.Second)
				open := p.openVolumes()
				p.checkPlacement(fmt.Sprint("round ", round))
				p.story.world.Run(10 * time.Second)
				require.Equal(t, open, p.openVolumes(), "nothing has changed, and volumes move")
			}
			require.Empty(t, p.story.bad)
		})
	}
}

func (p *probe) openVolumes() (ids []uint64) {
	for _, row := range p.catalogRows() {
		if row.State == messages.VolumeState_OPEN {
			ids = append(ids, row.Id)
		}
	}
	slices.Sort(ids)
	return ids
}
