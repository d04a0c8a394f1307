package simtest

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

// linkRate and the sizes in this file are about a sixteenth of those on a network of 80 Mbit/s.
const linkRate = 600 << 10

// saturated is a cluster with limited links, and a client inside each node.
type saturated struct {
	*probe
	load    *loadWatch
	clients []*probe
	pending int
	files   []string
}

func newSaturated(t *testing.T, params Params, volumeBytes uint64, changes ...func(*messages.Settings)) *saturated {
	c := &saturated{load: &loadWatch{}}
	params.LargeCatalog, params.ArchiveEvery = true, 5*time.Second
	params.observe = func(h *host, rt runtime.Runtime) vfs.FS {
		h.tune = func(opt *actors.Options) {
			opt.MaxVolumeBytes, opt.CapacityBytes, opt.Settings.BackgroundBytesPerSecond = volumeBytes, 512<<20, 0
			opt.Settings.ScrubBytesPerSecond, h.story.limited = 0, false
			for _, change := range changes {
				change(opt.Settings)
			}
		}
		o := newObserver(h)
		sim.Observe(rt, loadObserver{o, c.load})
		return o.watchDisk(h.dataDir(), rt.FS())
	}
	c.probe = newProbeOf(t, params)
	c.load.story = c.story
	c.story.world.Run(40 * heartbeatInterval) // the best candidate has become master
	for _, h := range c.story.hosts {
		h.node.SetBandwidth(linkRate)
		c.host = h
		c.clients = append(c.clients, c.inside())
	}
	c.load.begin()
	return c
}

// write starts a put at a node. Its budget is far less than the time for which the links are busy.
func (c *saturated) write(node int, tier model.Tier, size int) {
	path := fmt.Sprint("/load/", len(c.files))
	content, header := blob(path, size), c.header()
	header.BudgetMs = 4000
	c.story.values.add(path, content)
	c.files, c.pending = append(c.files, path), c.pending+1
	c.clients[node].send(gatewayPath, &messages.Put{Header: header, Body: content, File: &messages.FileAttributes{
		Tenant: clientTenant, Path: path, SizeBytes: uint64(size), Crc32C: crcOf(content), TierAsked: uint32(tier),
	}})
}

// await waits for the receipts of all writes.
func (c *saturated) await() {
	c.t.Helper()
	require.True(c.t, c.story.world.RunUntil(func() bool {
		for _, client := range c.clients {
			for _, m := range client.got {
				if r, ok := m.(*messages.PutReply); ok {
					c.pending--
					c.load.checkReceipt(r)
				}
			}
			client.got = nil
		}
		return c.pending == 0 || len(c.story.bad) > 0
	}, 10*time.Minute), "%d writes still wait", c.pending)
	require.Empty(c.t, c.story.bad)
}

// sent returns the bytes that all nodes have sent.
func (c *saturated) sent() (bytes int64) {
	for _, h := range c.story.hosts {
		bytes += h.node.SentBytes()
	}
	return bytes
}

// finish waits until the links are quiet, and checks the traffic and the files.
func (c *saturated) finish() {
	c.t.Helper()
	c.await()
	for before, n := int64(0), 0; c.sent()-before > linkRate/2; n++ {
		require.Less(c.t, n, 300, "the links stay busy")
		before = c.sent()
		c.story.world.Run(time.Second)
	}
	c.load.checkTraffic()
	for _, path := range c.files {
		require.Equal(c.t, path, c.value(path))
	}
}

func TestStory_ALargeWriteOverSlowLinksGetsAllCopies(t *testing.T) {
	c := newSaturated(t, Params{Seed: 4100, Nodes: 3, Still: true}, 64<<20)
	c.write(0, model.TierCritical, 2<<20)
	c.finish()
}

func TestStory_ManyWritersOnFullLinksGetAllCopies(t *testing.T) {
	c := newSaturated(t, Params{Seed: 4101, Nodes: 3, Still: true}, 64<<20)
	for range 48 {
		c.write(0, model.TierCritical, 128<<10)
	}
	c.finish()
}

// TestSaturationSeeds overloads a healthy cluster with writes of all sizes and tiers. It varies no timeouts.
func TestSaturationSeeds(t *testing.T) {
	knobs := regexp.MustCompile(`^(worker|gateway)\..*(Bytes|Messages|Items)$`)
	playSeeds(t, func(t *testing.T, seed uint64) map[string]int {
		params := Params{
			Seed: seed, Nodes: 3 + int(seed%3), Still: true, StoredIndex: usesStoredIndex(seed), Knobs: knobs,
		}
		c := newSaturated(t, params, 512<<10<<(seed%7))
		s, random := c.story, c.story.world.Rand()
		for _, h := range s.hosts {
			h.node.SetBandwidth(linkRate << random.IntN(3))
			if seed%4 == 0 {
				h.node.SetDiskBandwidth(2 * linkRate)
			}
		}
		entries, largest := 1+random.IntN(len(s.hosts)), 256<<10<<random.IntN(4)
		for left := 8 << 20; left > 0; {
			size := largest >> random.IntN(8)
			c.write(random.IntN(entries), model.Tier(max(1, random.IntN(4))), size)
			left -= size
			s.world.Run(s.duration(0, 10*time.Millisecond))
		}
		c.finish()
		return s.fired
	})
}
