package simtest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

// failPipelines crashes every running pipeline of the cluster.
func (s *story) failPipelines() {
	for _, h := range s.hosts {
		for _, peer := range s.hosts {
			h.node.Fail(messages.DiskPath(string(h.name)) + "/pipeline/" + string(peer.name))
		}
	}
}

func TestStory_PipelinesMayCrashAtAnyPointOfAWrite(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 3800, Nodes: 3, Still: true})
	s := p.story
	s.world.Run(25 * heartbeatInterval) // the best candidate has become master
	stored := map[string]string{}
	for round := range 16 {
		path, value := fmt.Sprint([]string{"/models/", "/sessions/"}[round%2], round), fmt.Sprint("value ", round)
		s.world.At(time.Duration(round)*600*time.Microsecond, s.failPipelines)
		require.Nil(t, p.put(path, value, nil).Error, path)
		stored[path] = value
		s.world.Run(7 * time.Second) // stays within the supervisor's limit of restarts
	}
	restarts := uint64(0)
	for _, h := range s.hosts {
		restarts += h.node.Counters().Restarts.Load()
		assert.Zero(t, h.node.Counters().Escalations.Load())
	}
	require.GreaterOrEqual(t, restarts, uint64(16))
	for path, value := range stored {
		assert.Equal(t, value, p.value(path))
	}
	s.checkCopies()
	assert.Empty(t, s.bad)
}

// Pipelines crash while messages are lost, so some lose batches that they would have resent.
func TestStory_PipelinesThatCrashUnderLoadBreakNoInvariant(t *testing.T) {
	crash := Fault{"pipelines fail", true, func(s *story) {
		s.chaos()
		s.world.At(s.duration(10*time.Millisecond, 300*time.Millisecond), s.failPipelines)
	}}
	for seed := range uint64(4) {
		params := cluster(3800 + seed)
		params.Faults, params.FaultCount, params.Horizon = []Fault{crash}, 8, 4*time.Second
		require.Empty(t, Run(params).Violations, "seed %d", params.Seed)
	}
}

func TestStory_ASlowPeerDelaysOnlyItsOwnPipeline(t *testing.T) {
	const delay = 400 * time.Millisecond
	p := newProbeOf(t, Params{Seed: 3810, Nodes: 3, Still: true, NoArchive: true})
	s := p.story
	s.world.Run(25 * heartbeatInterval) // the best candidate has become master
	p.host = s.master()
	slow := s.hosts[p.host.number%3]
	// It is slow only as a follower. On a slow link, the followers of its own volumes would lag, too.
	slow.node.DelayMessages(func(message string) time.Duration {
		if message == "tiercel.v1.ReplicateRecordsReply" {
			return delay
		}
		return 0
	})
	lagMs := map[string]int64{}
	for n := range 60 {
		p.sendPut(fmt.Sprint("/models/", n), fmt.Sprint("value ", n))
		s.world.Run(50 * time.Millisecond)
		for _, w := range ask[*messages.ListWorkersReply](p, gatewayPath,
			&messages.ListWorkers{Header: p.header()}).Workers {
			lagMs[w.Node] = max(lagMs[w.Node], w.LagMs)
		}
	}
	assert.Greater(t, lagMs[string(slow.name)], delay.Milliseconds()/2)
	third := s.hosts[slow.number%3]
	assert.Less(t, lagMs[string(p.host.name)], delay.Milliseconds()/2)
	assert.Less(t, lagMs[string(third.name)], delay.Milliseconds()/2)
	slow.node.DelayMessages(nil)
	s.world.Run(5 * time.Second)
	for n := range 60 {
		assert.Equal(t, fmt.Sprint("value ", n), p.value(fmt.Sprint("/models/", n)))
	}
	assert.Empty(t, s.bad)
}
