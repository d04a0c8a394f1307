package simtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// pairProbe asks the master of an idle cluster.
type pairProbe struct {
	*probe
	world  *sim.World
	others []*host // not the master
}

func newPairProbe(t *testing.T, nodes int) pairProbe {
	p := newProbeOf(t, Params{Seed: 5000, Nodes: nodes, Still: true, NoArchive: true})
	p.story.world.Run(25 * heartbeatInterval) // leadership has moved to the best candidate
	p.host = p.story.master()
	others := slices.DeleteFunc(slices.Clone(p.story.hosts), func(h *host) bool { return h == p.host })
	return pairProbe{p, p.story.world, others}
}

// after lets time pass, and returns the status with the text of its warnings.
func (p pairProbe) after(d time.Duration) (*messages.ClusterStatusReply, string) {
	p.world.Run(d)
	s := ask[*messages.ClusterStatusReply](p.probe, gatewayPath, &messages.ClusterStatus{Header: p.header()})
	return s, strings.Join(warning.Texts(s.Warnings), "\n")
}

func betweenHosts(a, b *host) string {
	if a.number > b.number {
		a, b = b, a
	}
	return fmt.Sprintf("between host-%d (%s) and host-%d (%s)", a.number, a.name, b.number, b.name)
}

func TestPairs_AnIdleClusterNamesAOneWayCutUntilItHeals(t *testing.T) {
	p := newPairProbe(t, 6)
	worker := p.others[slices.IndexFunc(p.others, func(h *host) bool { return !h.votes() })]
	for _, pair := range [][2]*host{{p.others[0], p.others[1]}, {worker, p.host}, {p.host, worker}} {
		p.world.Cut(pair[0].name, pair[1].name)
		s, text := p.after(20 * time.Second)
		require.Contains(t, text, "cut in one or both directions "+betweenHosts(pair[0], pair[1]))
		assert.EqualValues(t, 1, s.Network.Cut)
		assert.Equal(t, "degraded", s.State)
		p.world.HealAll()
		s, text = p.after(5 * time.Second)
		assert.Nil(t, s.Network, text)
		assert.Equal(t, "healthy", s.State, text)
	}
}

func TestPairs_ALongRoundTripIsSlowAndNotCut(t *testing.T) {
	for _, delay := range []time.Duration{500 * time.Millisecond, 2500 * time.Millisecond} {
		p := newPairProbe(t, 5)
		a, b := p.others[0], p.others[1]
		p.world.SetDelay(a.name, b.name, sim.Span{Min: delay, Max: delay})
		s, text := p.after(12 * time.Second)
		require.Contains(t, text, " ms "+betweenHosts(a, b))
		assert.Len(t, s.Network.Pairs, 1)
		p.world.SetDelay(a.name, b.name, sim.Span{Min: time.Millisecond, Max: time.Millisecond})
		s, text = p.after(7 * time.Second)
		assert.Nil(t, s.Network, text)
	}
}

func TestPairs_ANodeThatIsDownOrReturnsIsInNoPair(t *testing.T) {
	p := newPairProbe(t, 5)
	h := p.others[0]
	for i, step := range []func(){
		func() { h.turnOff(false) }, func() { h.turnOn() },
		func() { p.world.Isolate(h.name) }, p.world.HealAll,
		func() { h.node.Pause(10 * time.Second) },
	} {
		step()
		for range 60 {
			s, text := p.after(250 * time.Millisecond)
			require.Nil(t, s.Network, "step %d: %s", i, text)
		}
	}
}

func TestPairs_AFullLinkIsTheBottleneckOfAHealthyCluster(t *testing.T) {
	p := newPairProbe(t, 3)
	for _, h := range p.story.hosts {
		h.tune = func(opt *actors.Options) {
			opt.MaxVolumeBytes, opt.CapacityBytes = 64<<20, 1<<30
			opt.Worker.DiskType = "ssd" // each entry node is a primary, so two hosts send to the narrow one
		}
		h.turnOff(false)
		h.turnOn()
	}
	p.world.Run(10 * time.Second)
	master := p.story.master()
	narrow := p.story.other(master)
	narrow.node.SetBandwidth(3 << 20) // too fast to count as a slow link
	content := make([]byte, 512<<10)
	for i := range 96 {
		if p.host = p.story.hosts[i%3]; p.host == narrow {
			p.host = master
		}
		p.send(gatewayPath, &messages.Put{Header: p.header(), Body: content, File: &messages.FileAttributes{
			Tenant: clientTenant, Path: fmt.Sprint("/models/", i), SizeBytes: 512 << 10, Crc32C: crcOf(content),
		}})
	}
	p.host = master
	s, text := p.after(9 * time.Second)
	assert.Contains(t, text, fmt.Sprintf("the network link of host-%d is the bottleneck", narrow.number))
	assert.Equal(t, "healthy", s.State, text)
	for _, w := range s.Warnings {
		assert.Equal(t, warning.Info, w.Severity, w.Text)
	}
	s, text = p.after(time.Minute)
	assert.Nil(t, s.Network, text)
}

func TestPairs_WritesAvoidACut(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		for first := range nodes - 1 {
			t.Run(fmt.Sprint(nodes, " nodes, ", first), func(t *testing.T) {
				p := newPairProbe(t, nodes)
				p.world.Cut(p.others[first].name, p.others[(first+1)%len(p.others)].name)
				p.world.Run(15 * time.Second)
				for i := range 10 * nodes {
					p.host = p.story.hosts[i%nodes]
					for _, dir := range tierDirs[1:] {
						began := p.world.Elapsed()
						require.Nil(t, p.put(fmt.Sprint(dir, i), "value", nil).Error)
						require.Less(t, p.world.Elapsed()-began, 200*time.Millisecond, "%s at %s", dir, p.host.name)
					}
					p.world.Run(100 * time.Millisecond)
				}
				assert.Empty(t, p.story.bad)
			})
		}
	}
}

func TestPairs_ACutBetweenTheRemainingVotersBlocksAMaintenance(t *testing.T) {
	p := newPairProbe(t, 3)
	p.world.Cut(p.others[0].name, p.others[1].name)
	p.after(20 * time.Second)
	assert.Contains(t, p.maintenance(p.host, time.Minute).Error.GetMessage(), "would lose its quorum")
	require.Nil(t, p.maintenance(p.others[0], time.Minute).Error, "a host of the pair may stop")
	require.Nil(t, p.maintenance(p.others[0], 0).Error)
	p.world.HealAll()
	p.after(5 * time.Second)
	assert.Nil(t, p.maintenance(p.host, time.Minute).Error)
}
