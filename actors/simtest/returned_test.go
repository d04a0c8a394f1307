package simtest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
)

func withDefaultHeartbeats(h *host, rt runtime.Runtime) vfs.FS {
	h.tune = func(opt *actors.Options) {
		defaults := actors.DefaultOptions()
		opt.HeartbeatInterval, opt.Tick = defaults.HeartbeatInterval, defaults.Tick
	}
	return rt.FS()
}

// newDefaultHeartbeatProbe makes three nodes whose workers send heartbeats as rarely as in production.
func newDefaultHeartbeatProbe(t *testing.T, seed uint64) *probe {
	t.Helper()
	p := newProbeOf(t, Params{Seed: seed, Nodes: 3, Still: true, observe: withDefaultHeartbeats})
	allVote := func() bool { return len(p.story.master().conf().Voters) == 3 }
	require.True(t, p.story.world.RunUntil(allVote, time.Minute))
	p.large("/models/before", "before", 100)
	return p
}

// followers returns the hosts other than the master.
func (s *story) followers() []*host {
	master := s.master()
	return slices.DeleteFunc(s.currentHosts(), func(h *host) bool { return h == master })
}

// awaitState runs until the master has logged a state of a worker.
func (p *probe) awaitState(h *host, state messages.WorkerState) {
	p.t.Helper()
	require.True(p.t, p.story.world.RunUntil(func() bool {
		return p.story.master() != nil && p.stateOf(h) == state
	}, 10*time.Minute), "%s does not become %v", h.name, state)
}

// writeOutage repeats a tier 1 write until it succeeds, and returns how long that took.
func (p *probe) writeOutage() time.Duration {
	p.t.Helper()
	began := p.story.world.Elapsed()
	for n := 0; p.put("/models/after", fmt.Sprint("after ", n), nil).Error != nil; n++ {
		require.Less(p.t, p.story.world.Elapsed()-began, 5*time.Minute, "writes do not resume")
		p.story.world.Run(250 * time.Millisecond)
	}
	outage := p.story.world.Elapsed() - began
	p.t.Logf("tier 1 writes resumed after %v", outage)
	return outage
}

// briefOutage covers an election and a few rounds of reports. It is a third of the default heartbeat interval.
const briefOutage = 10 * time.Second

func TestStory_TwoOfThreeNodesTakeCriticalWritesAlthoughOneHasJustReturned(t *testing.T) {
	for i, c := range []struct {
		state       messages.WorkerState
		back        time.Duration // between the return and the next failure
		masterFails bool
	}{
		{messages.WorkerState_DEGRADED, 36 * time.Second, true},
		{messages.WorkerState_DEGRADED, 5 * time.Second, false},
		{messages.WorkerState_UNREACHABLE, 5 * time.Second, true},
		{messages.WorkerState_DECOMMISSIONED, 5 * time.Second, true},
		{messages.WorkerState_DECOMMISSIONED, 5 * time.Second, false},
	} {
		t.Run(fmt.Sprintf("%v, master fails: %v", c.state, c.masterFails), func(t *testing.T) {
			p := newDefaultHeartbeatProbe(t, 8300+uint64(i))
			returned, failed := p.story.followers()[0], p.story.followers()[1]
			if p.host = p.story.master(); c.masterFails {
				p.host, failed = failed, p.host
			}
			returned.turnOff(false)
			p.awaitState(returned, c.state)
			returned.turnOn()
			p.story.world.Run(c.back)
			p.large("/models/between", "between", 100)
			require.Equal(t, c.state, p.stateOf(returned), "it is not trusted early while two others take the writes")

			failed.turnOff(false)
			assert.Less(t, p.writeOutage(), briefOutage)
			failed.turnOn()
			p.wholeAgain("after all nodes have returned")
			assert.Equal(t, "between", p.value("/models/between"))
		})
	}
}

// A worker that was cut off has not restarted, so its next heartbeat can be a whole interval away.
func TestStory_AWorkerThatWasCutOffTakesCriticalWritesBeforeItsNextHeartbeat(t *testing.T) {
	p := newDefaultHeartbeatProbe(t, 8310)
	p.host = p.story.master()
	returned, failed := p.story.followers()[0], p.story.followers()[1]
	p.story.world.Partition(returned.name, p.host.name)
	p.story.world.Partition(returned.name, failed.name)
	p.awaitState(returned, messages.WorkerState_UNREACHABLE)
	p.story.world.Run(2 * time.Second) // a heartbeat has just been lost
	p.story.world.HealAll()
	p.story.world.Run(2 * time.Second)

	failed.turnOff(false)
	assert.Less(t, p.writeOutage(), briefOutage)
	p.story.world.Run(time.Minute)
	logged := p.transitions(string(returned.name))
	assert.Len(t, logged, 3, "degraded, unreachable and healthy, each once: %v", logged)
	assert.Empty(t, p.story.bad)
}

func TestStory_ASlowReturnedWorkerDelaysNoWriteThatDoesNotNeedIt(t *testing.T) {
	const delay = 450 * time.Millisecond
	p := newProbeOf(t, Params{Seed: 9100, Nodes: 6, Still: true, Erasure: true, observe: withDefaultHeartbeats})
	world := p.story.world
	world.Run(10 * time.Second)
	p.host = p.story.master()
	p.large("/models/before", "before", 100)
	returned := p.story.followers()[0]
	returned.turnOff(false)
	p.awaitState(returned, messages.WorkerState_UNREACHABLE)
	returned.turnOn()
	world.Run(2 * time.Second)
	for _, other := range p.story.currentHosts() {
		world.SetDelay(returned.name, other.name, sim.Span{Min: delay, Max: delay})
		world.SetDelay(other.name, returned.name, sim.Span{Min: delay, Max: delay})
	}
	world.Run(15 * time.Second)
	p.setScheme("/models/", model.SchemeOf(2, 2))
	world.Run(3 * time.Second)
	require.Equal(t, messages.WorkerState_UNREACHABLE, p.stateOf(returned))

	began := world.Elapsed()
	p.large("/models/after", "needs a new volume", 300_000)
	assert.Less(t, world.Elapsed()-began, delay)
}
