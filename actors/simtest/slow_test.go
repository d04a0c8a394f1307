package simtest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/warning"
	"tiercel/messages"
)

// A disk that is slow fails nothing: every durable write waits for it, and nobody is told.
func TestStory_WritesLeaveASlowDiskAlone(t *testing.T) {
	const delay, lasts = 150 * time.Millisecond, time.Minute
	for i := range 5 {
		t.Run(fmt.Sprint("node ", i+1), func(t *testing.T) {
			p := newProbeOf(t, Params{Seed: 1300, Nodes: 5, Still: true})
			p.story.world.Run(25 * heartbeatInterval) // leadership has moved to the best candidate
			slow := p.story.hosts[i]
			p.host = p.story.hosts[(i+1)%5]
			stored := map[string]string{}
			write := func(span time.Duration) (slowest time.Duration) {
				for ends := p.story.world.Elapsed() +
					span; p.story.world.Elapsed() < ends; p.story.world.Run(20 * time.Millisecond) {
					for _, dir := range []string{"/models", "/sessions", "/cache"} {
						path, value := fmt.Sprintf("%s/%d", dir, len(stored)), fmt.Sprint("value ", len(stored))
						began := p.story.world.Elapsed()
						require.Nil(t, p.put(path, value, nil).Error, path)
						slowest = max(slowest, p.story.world.Elapsed()-began)
						stored[path] = value
					}
				}
				return slowest
			}
			status := func() *messages.ClusterStatusReply {
				return ask[*messages.ClusterStatusReply](p, gatewayPath, &messages.ClusterStatus{Header: p.header()})
			}
			before := write(2 * time.Second)
			slow.node.SlowDisk(delay, lasts)
			during := write(15 * time.Second)
			after := write(10 * time.Second)
			t.Logf("slowest write before %v, then %v, in the end %v", before, during, after)
			assert.Less(t, after, delay, "no write waits for the slow disk any more")
			s := status()
			assert.Contains(t, strings.Join(warning.Texts(s.Warnings), "\n"),
				"the disk of "+string(slow.name)+" (making a write durable takes ")
			assert.Equal(t, "degraded", s.State)
			assert.NotEqual(t, slow, p.story.master(), "every write would wait for the master's disk")
			p.story.world.Run(lasts + 30*time.Second)
			s = status()
			assert.Equal(t, "healthy", s.State, "it is fast again: %v", s.Warnings)
			for path, value := range stored {
				assert.Equal(t, value, p.value(path))
			}
			assert.Empty(t, p.story.bad)
		})
	}
}

// Three nodes are the common small cluster: critical data has a copy on each, and waits for a
// slow disk. What needs fewer copies leaves it alone.
func TestStory_OfThreeNodesASlowOneHoldsUpOnlyWhatNeedsACopyOnEach(t *testing.T) {
	const delay = 150 * time.Millisecond
	p := newProbeOf(t, Params{Seed: 1310, Nodes: 3, Still: true})
	p.story.world.Run(25 * heartbeatInterval) // leadership has moved to the best candidate
	slow := p.story.master()
	p.host = p.story.hosts[slow.number%3]
	written := 0
	slowest := func(dir string) (d time.Duration) {
		for range 50 {
			began := p.story.world.Elapsed()
			require.Nil(t, p.put(fmt.Sprint(dir, written), fmt.Sprint("value ", written), nil).Error)
			d = max(d, p.story.world.Elapsed()-began)
			written++
			p.story.world.Run(20 * time.Millisecond)
		}
		return d
	}
	slow.node.SlowDisk(delay, time.Hour)
	for range 5 { // its disk is measured while it is written to
		slowest("/models/")
	}
	assert.NotEqual(t, slow, p.story.master(), "every write would wait for the master's disk")
	assert.Less(t, slowest("/sessions/"), delay, "two copies of two others")
	assert.Less(t, slowest("/cache/"), delay, "one copy")
	assert.GreaterOrEqual(t, slowest("/models/"), delay, "three copies: a slow one is better than none")

	r := ask[*messages.ChangeClusterReply](p, gatewayPath, &messages.ChangeTier{
		Header: p.header(), CopiesAsked: true,
		Tier: &messages.TierRow{Tier: 1, Copies: 2, Prefixes: []string{"/models/"}},
	})
	require.Nil(t, r.Error)
	p.story.world.Run(5 * time.Second)
	assert.Less(t, slowest("/models/"), delay, "two copies of critical data, too")

	slow.node.SlowDisk(0, 0)
	leads := func() bool { return p.story.master() == slow }
	assert.True(t, p.story.world.RunUntil(leads, 5*time.Minute),
		"it was the best candidate, and is it again when its disk is fast")
	require.Empty(t, p.story.bad)
}

func TestStory_RepairCopiesToASlowDiskOnlyWhereNoOtherIsFree(t *testing.T) {
	p := filledEvenly(t, 1311, 4)
	slow, dies := p.story.hosts[1], p.story.hosts[3] // in one rack: a copy of the one would go to the other
	p.host = p.story.hosts[0]
	slow.node.SlowDisk(150*time.Millisecond, time.Hour)
	for n := range 200 {
		p.large(fmt.Sprint("/models/more/", n), fmt.Sprint("more ", n), 100)
		p.story.world.Run(20 * time.Millisecond)
	}
	for n := range 100 { // volumes that are full without the slow disk
		p.large(fmt.Sprint("/sessions/more/", n), fmt.Sprint("session ", n), 4000)
	}
	require.Contains(t, strings.Join(warning.Texts(p.status().Warnings), "\n"), "the disk of "+string(slow.name))
	held := p.holds(slow)
	require.NotEqual(t, dies, p.story.master())
	require.NotEmpty(t, p.holds(dies))
	dies.turnOff(false)
	dies.gone = true
	p.wholeAgain("after a worker died")
	for _, row := range p.catalogRows() {
		if row.State == messages.VolumeState_SEALED && row.Tier != 1 && replicaOn(row, slow) != nil {
			assert.Contains(t, held, row.Id, "volume %d could have its copy on another disk", row.Id)
		}
	}
}
