package simtest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// occupyDisk queues work of a node that takes its disk so many seconds.
func (c *saturated) occupyDisk(h *host, seconds int) {
	h.node.SetDiskBandwidth(2 * linkRate)
	rt := h.node.Runtime()
	rt.(runtime.Host).Offload(func() any {
		f, err := rt.FS().Create("load")
		require.NoError(c.t, err)
		_, err = f.WriteAt(make([]byte, seconds*2*linkRate), 0)
		assert.NoError(c.t, errors.Join(err, f.Close(), rt.FS().Remove("load")))
		return nil
	}, func(any, *runtime.WorkPanic) {})
	c.story.world.Run(20 * time.Millisecond)
}

// hurried returns a header with a budget of a second.
func (c *saturated) hurried() *messages.Header {
	h := c.header()
	h.BudgetMs, h.CheckedOnly = 1000, true
	return h
}

func TestStory_ADiskThatItsOwnNodeSaturatesIsNotSlow(t *testing.T) {
	c := newSaturated(t, Params{Seed: 4120, Nodes: 3, Still: true}, 64<<20)
	for range 20 {
		c.occupyDisk(c.story.master(), 1)
		c.write(0, model.TierCritical, 1000)
		c.await()
	}
	assert.NotContains(t, fmt.Sprint(warning.Texts(c.status().Warnings)), "much slower")
}

func TestStory_ASlowDiskIsFoundUnderLargeWrites(t *testing.T) {
	c := newSaturated(t, Params{Seed: 4121, Nodes: 3, Still: true}, 64<<20)
	for _, h := range c.story.hosts {
		h.node.SetBandwidth(100 * linkRate)
	}
	slow := c.story.other(c.story.master())
	c.load.unequalDisks = true
	slow.node.SetDiskBandwidth(2 * linkRate)
	for range 40 {
		c.write(0, model.TierCritical, 256<<10)
		c.await()
	}
	assert.Contains(t, fmt.Sprint(warning.Texts(c.status().Warnings)), "the disk of "+string(slow.name))
}

func TestStory_RequestsWaitForTheLogOnlyWhileItsDisksMakeProgress(t *testing.T) {
	for _, tc := range []struct{ leader, hangs bool }{{true, false}, {false, false}, {true, true}, {false, true}} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			c := newSaturated(t, Params{Seed: 4122, Nodes: 3, Still: true}, 64<<20)
			s, master := c.story, c.story.master()
			c.host, c.load.on = s.other(master), !tc.hangs
			require.Nil(t, c.put("/models/a", "a", nil).Error)
			require.Nil(t, c.put("/models/b", "b", nil).Error)
			for _, h := range s.hosts {
				if (h == master) == tc.leader {
					c.occupyDisk(h, 8)
				} else if tc.hangs {
					h.node.HangDisk(time.Hour)
				}
			}
			c.got = nil
			c.send(gatewayPath, &messages.Delete{Header: c.hurried(), Tenant: clientTenant, Path: "/models/a"})
			s.world.Run(50 * time.Millisecond)
			c.send(gatewayPath, &messages.Stat{Header: c.hurried(), Tenant: clientTenant, Path: "/models/b"})
			s.world.Run(4 * time.Second)
			if !tc.hangs {
				s.world.Run(6 * time.Second)
			}
			var failed []bool
			for _, m := range c.got {
				if r, ok := m.(interface{ GetError() *messages.Error }); ok {
					failed = append(failed, r.GetError() != nil)
				}
			}
			assert.Equal(t, []bool{false, tc.hangs}, failed, "the read needs no sync, so it ends first")
			assert.Empty(t, s.bad)
		})
	}
}

func TestStory_AWriteWaitsForAVolumeThatIsOpenedOnBusyDisks(t *testing.T) {
	c := newSaturated(t, Params{Seed: 4123, Nodes: 3, Still: true}, 64<<10)
	for range 8 { // they fill all open volumes
		c.write(0, model.TierCritical, 100<<10)
	}
	for range 12 {
		for _, h := range c.story.hosts {
			c.occupyDisk(h, 3)
		}
		c.write(0, model.TierCritical, 100<<10)
		c.story.world.Run(3 * time.Second)
	}
	c.await()
}

// newCodedLoad returns six equal nodes that code the files in /models/ as 4+2.
func newCodedLoad(t *testing.T, seed uint64) *saturated {
	c := newSaturated(t, Params{Seed: seed, Nodes: 6, Still: true, Alike: true, Erasure: true, NoArchive: true}, 64<<20)
	c.setScheme("/models/", model.SchemeOf(4, 2))
	return c
}

// The disks with a small write notice the load first, and the idle ones only with their next probe.
func TestStory_DisksThatAnotherProgramLoadsEquallyAreNotSlow(t *testing.T) {
	c := newCodedLoad(t, 4124)
	for burst := range 3 {
		c.load.checkReceipt(c.large("/models/a", fmt.Sprint("coded ", burst), 4000))
		c.story.world.Run(time.Duration(burst) * time.Second / 2)
		for _, h := range c.story.hosts {
			h.node.SlowDisk(80*time.Millisecond, 9*time.Second)
		}
		c.write(0, model.TierImportant, 100)
		c.story.world.Run(15 * time.Second)
		c.await()
	}
}

func TestStory_CodedWritesLeaveASlowDiskOnlyIfReplicasAreFaster(t *testing.T) {
	for _, delay := range []time.Duration{100 * time.Millisecond, 400 * time.Millisecond} {
		c := newCodedLoad(t, 4125)
		c.load.on = false
		c.story.other(c.story.master()).node.SlowDisk(delay, time.Hour)
		c.story.world.Run(20 * time.Second)
		require.Contains(t, fmt.Sprint(warning.Texts(c.status().Warnings)), "much slower")
		assert.Equal(t, delay < 250*time.Millisecond, c.large("/models/a", "a", 4000).ErasureWanted == 0, delay)
	}
}
