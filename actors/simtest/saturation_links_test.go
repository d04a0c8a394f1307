package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Links are judged by their real rates: these are 100 Mbit/s and 2 Mbit/s.
const fastLink, slowLink = 12 << 20, 256 << 10

func newFastCluster(t *testing.T, nodes int) *saturated {
	c := newSaturated(t, Params{Seed: 4120, Nodes: nodes, Still: true}, 64<<20)
	for _, h := range c.story.hosts {
		h.node.SetBandwidth(fastLink)
	}
	return c
}

// timedWrite stores a critical file through c.host. It returns the time that took, and the holders.
func (c *saturated) timedWrite(size int) (time.Duration, []*host) {
	began := c.story.world.Now()
	c.write(c.host.number-1, model.TierCritical, size)
	c.await()
	return c.story.world.Now().Sub(began), c.holdersOf(c.files[len(c.files)-1])
}

func (c *saturated) status() *messages.ClusterStatusReply {
	return ask[*messages.ClusterStatusReply](c.probe, gatewayPath, &messages.ClusterStatus{Header: c.header()})
}

// refusalOf returns why explain refuses a worker.
func (c *saturated) refusalOf(h *host) string {
	all := ask[*messages.ExplainPlacementReply](c.probe, gatewayPath,
		&messages.ExplainPlacement{Header: c.header(), Tier: 1}).Disks
	return all[slices.IndexFunc(all, func(w *messages.JudgedDisk) bool { return w.Disk == string(h.name) })].Refusal
}

func TestStory_WritesAvoidASlowLinkUntilItRecovers(t *testing.T) {
	for _, tc := range []struct {
		name    string
		member  int // of the volume; -1: the master
		in, out int64
	}{
		{"into a follower", 1, slowLink, fastLink},
		{"out of a primary", 0, fastLink, slowLink},
		{"of a follower", 2, slowLink / 2, slowLink / 2},
		{"of the master", -1, slowLink, slowLink},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newFastCluster(t, 5)
			s := c.story
			c.host = s.hosts[slices.IndexFunc(s.hosts, func(h *host) bool { return diskTypes[h.number%3] == "hdd" })]
			_, holders := c.timedWrite(1 << 20)
			slow := s.master()
			if tc.member >= 0 {
				slow = holders[tc.member]
			}
			c.load.on = false
			slow.node.SetBandwidths(tc.in, tc.out)
			for range 3 {
				c.write(c.host.number-1, model.TierCritical, 6<<20)
			}
			took, _ := c.timedWrite(6 << 20)
			require.Less(t, took, 20*time.Second)
			for range 20 {
				s.world.Run(3 * time.Second)
				took, holders = c.timedWrite(512 << 10)
				require.NotContains(t, holders, slow)
				require.Less(t, took, time.Second)
			}
			assert.Regexp(t, "link of [^:]*"+string(slow.name)+`\) is slow`, fmt.Sprint(c.status().Warnings))
			assert.Equal(t, "slow_link", c.refusalOf(slow))
			assert.NotEqual(t, slow.name, s.master().name)

			slow.node.SetBandwidth(fastLink)
			s.world.Run(30 * time.Second)
			assert.Empty(t, c.status().Network.GetSlowLinks())
			assert.Empty(t, c.refusalOf(slow))
		})
	}
}

func TestStory_WithoutASpareHostWritesWaitForASlowLink(t *testing.T) {
	c := newFastCluster(t, 3)
	c.host, c.load.on = c.story.master(), false
	c.story.hosts[c.host.number%3].node.SetBandwidth(slowLink)
	for range 3 {
		c.timedWrite(4 << 20)
	}
	assert.Len(t, c.status().Network.GetSlowLinks(), 1)
	c.load.checkTraffic()
	assert.Empty(t, c.story.bad)
}

func TestStory_SmallVolumesAreRepairedBeforeTheyAreMerged(t *testing.T) {
	const size = 3 << 20
	c := newSaturated(t, Params{Seed: 4121, Nodes: 4, Still: true}, 64<<20, func(s *messages.Settings) {
		s.MergeBelowBytes = 16 << 20
	})
	s := c.story
	for node := range s.hosts {
		c.write(node, model.TierCritical, size)
	}
	c.await()
	c.host, c.load.on = s.master(), false
	holders, merged := c.holdersOf(c.files[0]), c.count("ReplicateRecords")
	holders[slices.IndexFunc(holders, func(h *host) bool { return h != c.host })].turnOff(false)
	partial := false
	for n, begun := 0, false; ; n++ {
		require.Less(t, n, 300, "the repair does not end")
		s.world.Run(time.Second)
		jobs := slices.DeleteFunc(c.status().Jobs, func(j *messages.JobRow) bool {
			return !compaction.RestoresCopies(j)
		})
		if begun && len(jobs) == 0 {
			break
		}
		for _, j := range jobs {
			begun, partial = true, partial || j.PartialBytes >= size/4
			require.LessOrEqual(t, j.DoneBytes, j.TotalBytes)
		}
		require.Less(t, *merged, size/2, "a merge competes with the repair")
	}
	assert.True(t, partial, "unfinished copies do not count as progress")
	assert.True(t, s.world.RunUntil(func() bool { return *merged > size }, time.Minute), "nothing is merged afterwards")
}
