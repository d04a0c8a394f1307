package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
	"tiercel/store/vfs"
)

const (
	smallFile = 32 << 10
	largeFile = placement.LargeWriteBytes + 1
)

var (
	usedDisk  = diskModel{diskType: "ssd", roomBytes: 6 << 30, foreignBytes: 4 << 30}
	emptyDisk = diskModel{diskType: "ssd", roomBytes: 100 << 30}
)

// writeLoad is a set of writers, each of which starts a file when its last one is stored.
type writeLoad struct {
	tier             model.Tier
	size             int
	entries, writers int // nodes, and writers at each
}

// loaded is a cluster under a writeLoad.
type loaded struct {
	*probe
	writeLoad
	clients  []*probe
	body     []byte
	files    int
	receipts []*messages.PutReply
}

const loadSeed = 6101

func newLoaded(t *testing.T, load writeLoad, hosts int, disks ...diskModel) *loaded {
	return newLoadedWith(t, loadSeed, load, hosts, disks...)
}

func newLoadedWith(t *testing.T, seed uint64, load writeLoad, hosts int, disks ...diskModel) *loaded {
	c := &loaded{writeLoad: load, body: blob("load", load.size)}
	params := Params{
		Seed: seed, Nodes: min(hosts, 6), Disks: len(disks), Alike: true, Still: true, LargeCatalog: true,
		NoArchive: true, Heartbeat: 2 * time.Second,
	}
	newProbeWith(t, params, func(p *probe) {
		c.probe = p
		for range hosts {
			c.join(disks...)
		}
	})
	c.story.world.Run(2 * time.Second)
	for _, c.host = range c.story.hosts[:load.entries] {
		c.clients = append(c.clients, c.inside())
	}
	return c
}

func (c *loaded) join(disks ...diskModel) *host {
	h := &host{story: c.story, number: len(c.story.hosts) + 1, tune: func(opt *actors.Options) {
		opt.MaxVolumeBytes, opt.HashEvery, opt.HandOverAfter, opt.Settings.ScrubBytesPerSecond = 1<<30, 1<<20, 0, 0
	}}
	h.name = model.NodeID(fmt.Sprint("n-", h.number))
	h.start(vfs.NewMemFS(uint64(h.number)), disks)
	return h
}

func (c *loaded) write(client *probe) {
	c.files++
	client.send(gatewayPath, &messages.Put{Header: c.header(), Body: c.body, File: &messages.FileAttributes{
		Tenant: clientTenant, Path: fmt.Sprint("/load/", c.files), SizeBytes: uint64(c.size), Crc32C: crcOf(c.body),
		TierAsked: uint32(c.tier),
	}})
}

// run starts the load if necessary, and returns how many files are stored within span.
func (c *loaded) run(span time.Duration) float64 {
	for c.files < c.entries*c.writers {
		c.write(c.clients[c.files%c.entries])
	}
	c.receipts = nil
	c.story.world.RunUntil(func() bool {
		for _, client := range c.clients {
			for _, m := range client.got {
				if r, ok := m.(*messages.PutReply); ok {
					require.Nil(c.t, r.Error)
					c.receipts = append(c.receipts, r)
					c.write(client)
				}
			}
			client.got = nil
		}
		return false
	}, span)
	require.Empty(c.t, c.story.bad)
	return float64(len(c.receipts))
}

// complete is like run, but returns how many files of tier 2 reach their follower. On full links, each volume
// acknowledges up to 32 MiB ahead of that, so the receipts also show how the backlogs grow and shrink.
func (c *loaded) complete(span time.Duration) float64 {
	used, files := c.usedBytes(), c.run(span)
	return float64((c.usedBytes()-used)/int64(c.size)) - files
}

func (c *loaded) usedBytes() (sum int64) {
	for _, h := range c.story.hosts {
		for _, d := range h.disks {
			total, free, err := d.FS().Usage()
			require.NoError(c.t, err)
			sum += total - free
		}
	}
	return sum
}

// stored returns how many files of the last run each disk has. Each must have so many copies.
func (c *loaded) stored(copies int) map[string]float64 {
	files := make(map[string]float64)
	for _, r := range c.receipts {
		require.Len(c.t, r.Volumes[0].Members, copies)
		for _, m := range r.Volumes[0].Members {
			files[m.Disk]++
		}
	}
	return files
}

func TestStory_WritesGrowWithTheDisksOfTheHosts(t *testing.T) {
	for _, load := range []writeLoad{
		{1, smallFile, 3, 16}, {1, largeFile, 3, 10}, {1, largeFile, 1, 16},
		{2, smallFile, 1, 64}, {3, largeFile, 3, 12},
	} {
		t.Run(fmt.Sprintf("%+v", load), func(t *testing.T) {
			disk, copies := emptyDisk, 4-int(load.tier)
			disk.bandwidth = max(4*int64(load.size), 384<<10)
			c := newLoaded(t, load, 3, slices.Repeat([]diskModel{disk}, 8)...)
			c.run(6 * time.Second)
			files, withOneDisk := c.run(3*time.Second)/3, float64(3*disk.bandwidth)/float64(copies*load.size)
			t.Logf("%.1f times what one disk in each host can take", files/withOneDisk)
			assert.GreaterOrEqual(t, files, 6.5*withOneDisk)
			assert.Len(t, c.stored(copies), 24, "reads can use all disks")
		})
	}
}

func TestStory_ABetterDiskDoesNotLowerTheThroughput(t *testing.T) {
	for _, tc := range []struct {
		writeLoad
		limit, oldType string
		newHost        bool
	}{
		{writeLoad{1, largeFile, 6, 1}, "link", "ssd", true},
		{writeLoad{2, largeFile, 6, 2}, "link", "ssd", false},
		{writeLoad{1, smallFile, 6, 4}, "link", "ssd", true},
		{writeLoad{1, largeFile, 6, 2}, "link", "hdd", true},
		{writeLoad{2, smallFile, 2, 12}, "disk", "ssd", false},
		{writeLoad{3, largeFile, 6, 2}, "disk", "ssd", true},
	} {
		hasBacklog := tc.tier == model.TierImportant && tc.limit == "link"
		// play returns the share of the files that the new disk gets.
		play := func(t *testing.T, seed uint64) float64 {
			old, added, link := usedDisk, emptyDisk, max(8*int64(tc.size)/int64(tc.tier), linkRate)
			old.diskType = tc.oldType
			if tc.limit == "disk" {
				old.bandwidth, added.bandwidth, link = 6*int64(tc.size), 6*int64(tc.size), 0
			}
			c := newLoadedWith(t, seed, tc.writeLoad, 6, old)
			for _, h := range c.story.hosts {
				h.node.SetBandwidth(link)
			}
			measure := c.run
			if hasBacklog {
				measure = c.complete
			}
			c.run(3 * time.Second)
			before, h := measure(5*time.Second), c.story.hosts[0]
			if tc.newHost {
				h = c.join(added)
				h.node.SetBandwidth(link)
			} else {
				h.addDisk(added)
			}
			c.run(5 * time.Second)
			after, id := measure(5*time.Second), h.disks[len(h.disks)-1].id()
			t.Logf("%v files before, %v after, %v on the new disk", before, after, c.stored(4 - int(tc.tier))[id])
			assert.GreaterOrEqual(t, after, 0.95*before)
			if tc.writers == 1 {
				assert.Greater(t, after, before, "the new host relieves the links of the followers")
			}
			busy := func(d *messages.JudgedDisk) bool { return d.Refusal == string(placement.Busy) }
			assert.True(t, slices.ContainsFunc(c.explain(uint32(tc.tier)).Disks, busy))
			c.story.world.Run(5 * time.Second)
			assert.Contains(t, c.explain(uint32(tc.tier)).Chosen, id, "without load, the highest score wins")
			return c.stored(4 - int(tc.tier))[id] / after
		}
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			share := play(t, loadSeed)
			if hasBacklog { // both disks of the host share its full link, and a single run gives 7 to 29 %
				share = (share + play(t, loadSeed+1) + play(t, loadSeed+2)) / 3
			}
			assert.Greater(t, share, 0.1)
		})
	}
}

func TestStory_WritesLeaveOneBadDiskOrAllDisksOfASilentNode(t *testing.T) {
	for name, tc := range map[string]struct {
		fault  func(*host)
		copies int
		within time.Duration
	}{
		"missing": {func(h *host) { h.disks[0].pullOut() }, 3, time.Second},
		"hung":    {func(h *host) { h.disks[0].Hang(time.Hour) }, 3, 4 * time.Second},
		// Two measurements reach the master after up to six seconds, the verdict takes four, and the move one.
		"slow":   {func(h *host) { h.disks[0].Slow(time.Second, time.Hour) }, 3, 12 * time.Second},
		"silent": {func(h *host) { h.node.Pause(time.Hour) }, 2, 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			disk := emptyDisk
			disk.seek = 20 * time.Millisecond
			c := newLoaded(t, writeLoad{1, 2000, 1, 2}, 3, slices.Repeat([]diskModel{disk}, 6)...)
			c.run(2 * time.Second)
			before := c.run(3 * time.Second)
			tc.fault(c.story.hosts[2])
			c.run(tc.within)
			if tc.copies == 3 {
				c.stored(3)
			}
			assert.Greater(t, c.run(3*time.Second), 0.8*before)
			assert.Zero(t, c.stored(tc.copies)[c.story.hosts[2].disks[0].id()])
		})
	}
}

func TestStory_AWriteWaitsForTheDisksOfANewWorker(t *testing.T) {
	for hosts := 1; hosts <= 2; hosts++ {
		t.Run(fmt.Sprint(hosts), func(t *testing.T) {
			c := newLoaded(t, writeLoad{1, 2000, 1, 1}, hosts, emptyDisk, emptyDisk)
			c.story.params.Nodes++
			c.join(emptyDisk).disks[0].Hang(2500 * time.Millisecond)
			c.story.world.Run(time.Second)
			assert.Positive(t, c.run(3*time.Second))
			c.stored(hosts + 1)
		})
	}
}
