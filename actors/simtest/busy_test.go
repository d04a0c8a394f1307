package simtest

import (
	"bytes"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/volumes"
	"tiercel/messages"
)

// busyCluster is three nodes with the intervals of production, and their log since they came to rest.
type busyCluster struct {
	*probe
	log bytes.Buffer
}

func newBusyCluster(t *testing.T, seed uint64) *busyCluster {
	c := &busyCluster{}
	params := Params{Seed: seed, Nodes: 3, Still: true, LargeCatalog: true, NoArchive: true}
	params.Log = slog.New(slog.NewTextHandler(&c.log, nil))
	c.probe = newProbeWith(t, params, func(p *probe) {
		for range params.Nodes {
			h := p.story.addHost()
			h.tune = func(opt *actors.Options) {
				opt.Tick, opt.HeartbeatInterval = actors.DefaultOptions().Tick, 2*time.Second
				opt.Worker.DiskType, opt.CapacityBytes, opt.MaxVolumeBytes = "hdd", 1<<30, 1<<20
				opt.Settings.ScrubBytesPerSecond = 0
			}
			h.node.Restart()
		}
	})
	c.story.world.Run(time.Minute)
	c.log.Reset()
	return c
}

// delay sets the latency between a host and all others, in each direction.
func (c *busyCluster) delay(h *host, span sim.Span) {
	for _, other := range c.story.hosts {
		c.story.world.SetDelay(h.name, other.name, span)
		c.story.world.SetDelay(other.name, h.name, span)
	}
}

func (c *busyCluster) follower() *host { return c.story.hosts[c.story.master().number%3] }

// requireNoAlarm checks that nothing was taken for a failure.
func (c *busyCluster) requireNoAlarm() {
	c.t.Helper()
	seal, sealed := regexp.MustCompile(`is being sealed.* volume=(\d+)`), map[string]bool{}
	for line := range bytes.Lines(c.log.Bytes()) {
		require.NotRegexp(c.t, "level=(WARN|ERROR)", string(line))
		if m := seal.FindStringSubmatch(string(line)); m != nil && !sealed[m[1]] {
			sealed[m[1]] = true // a seal that waits long for the log is repeated
			require.Regexp(c.t, "it is full|"+volumes.CauseSpare, string(line))
		}
	}
	for _, row := range c.catalogRows() {
		if row.Tier == 1 {
			assert.Len(c.t, row.Members, 3, "volume %d", row.Id)
		}
	}
	assert.Empty(c.t, c.story.bad)
}

func TestStory_ALateWorkerKeepsItsVolumes(t *testing.T) {
	c := newBusyCluster(t, 4801)
	c.delay(c.follower(), sim.Span{Min: 25 * time.Millisecond, Max: 400 * time.Millisecond})
	for n := range 30 {
		c.large(fmt.Sprint("/models/", n), fmt.Sprint("model ", n), 200<<10)
		c.large(fmt.Sprint("/sessions/", n), fmt.Sprint("session ", n), 200<<10)
	}
	c.requireNoAlarm()
}

func TestStory_TheVolumesOfAWorkerThatStopsRespondingAreSealedWithoutAWrite(t *testing.T) {
	c := newBusyCluster(t, 4802)
	paused := c.follower()
	leads := func() (volumes int) {
		for _, row := range c.catalogRows() {
			if row.State == messages.VolumeState_OPEN && row.Tier == 2 && row.Members[0].Disk == string(paused.name) {
				volumes++
			}
		}
		return volumes
	}
	require.NotZero(t, leads())
	paused.node.Pause(time.Minute)
	c.story.world.Run(2200 * time.Millisecond)
	assert.Zero(t, leads())
}

func TestStory_SaturatedDisksAreNotTakenForFailed(t *testing.T) {
	c := newBusyCluster(t, 4803)
	for _, h := range c.story.hosts {
		h.node.SetDiskBandwidth(256 << 10)
	}
	for n := range 8 { // each occupies the disks for 2.5 s, and the seal of a full volume for 10 s
		c.large(fmt.Sprint("/models/", n), fmt.Sprint("model ", n), 640<<10)
		assert.Equal(t, fmt.Sprint("model ", n), c.value(fmt.Sprint("/models/", n)))
	}
	c.story.world.Run(time.Minute)
	c.requireNoAlarm()
}

func TestStory_AMasterIsElectedAndASessionOpenedOverSlowRoundTrips(t *testing.T) {
	c := newBusyCluster(t, 4804)
	for _, h := range c.story.hosts {
		c.delay(h, sim.Span{Min: 240 * time.Millisecond, Max: 250 * time.Millisecond})
	}
	old := c.story.master()
	old.turnOff(false)
	elected := func() bool {
		return slices.ContainsFunc(c.story.hosts, func(h *host) bool {
			return slices.Contains(h.node.Actors(), messages.CoordinatorPath)
		})
	}
	require.True(t, c.story.world.RunUntil(elected, 10*time.Second), "no master")
	old.turnOn()
	c.host = old
	c.waitReady()
	assert.Nil(t, c.put("/models/a", "a", nil).Error)
}
