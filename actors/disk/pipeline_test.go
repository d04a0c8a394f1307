package disk

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

const pipelinePath = diskPath + "/pipeline/" + followerNode

// pairRig is the primary of volume 1 and a real follower.
type pairRig struct {
	*rig
	follower *rig
	sent     int // ReplicateRecords that were not dropped
}

func newPairRig(t *testing.T, tier model.Tier, timeout time.Duration) *pairRig {
	r := &pairRig{rig: newRig(t, 1)}
	r.timeout = timeout
	r.restart()
	r.follower = r.addWorker(followerNode)
	r.world.Tap(func(_, _ model.NodeID, message string, _ int) {
		if message == "tiercel.v1.ReplicateRecords" {
			r.sent++
		}
	})
	r.openOn(r.follower, 1, tier)
	return r
}

// addWorker starts another worker, whose replies arrive at r.
func (r *rig) addWorker(node model.NodeID) *rig {
	other := &rig{t: r.t, world: r.world, master: r.master, timeout: r.timeout}
	other.node = r.world.AddNode(node, vfs.NewMemFS(2), 1, other.boot)
	return other
}

// openOn opens a volume with r as its primary.
func (r *rig) openOn(follower *rig, id uint64, tier model.Tier) {
	open := r.opening(1, 0)
	open.Volume, open.Tier, open.Members = id, uint32(tier), []string{workerNode, string(follower.node.ID())}
	follower.send(diskPath, open)
	r.world.Run(100 * time.Millisecond)
	r.received = nil
	require.Nil(r.t, ask[*messages.OpenVolumeReply](r, diskPath, open).Error)
}

// appendAndLose sends an append, and drops what the nodes send in the next 50 ms.
func (r *pairRig) appendAndLose() (request uint64) {
	m := r.appending(1)
	r.send(volumeActor(1), m)
	r.loseMessages()
	return m.Header.Request
}

func (r *pairRig) loseMessages() {
	r.world.SetChaos(sim.Chaos{Drop: 1})
	r.world.Run(50 * time.Millisecond)
	r.world.SetChaos(sim.Chaos{})
}

func (r *pairRig) outcome(request uint64) *messages.AppendedItem {
	r.t.Helper()
	r.world.Run(3 * r.timeout)
	reply, ok := answerTo[*messages.AppendRecordsReply](r.rig, request)
	require.True(r.t, ok, "the append still waits")
	return reply.Items[0]
}

func (r *pairRig) requireEqualCopies() {
	r.t.Helper()
	r.world.Run(time.Second)
	ours, _, err := r.volumes.ReadRaw(1, volume.DataStart, 1<<20)
	require.NoError(r.t, err)
	theirs, _, err := r.follower.volumes.ReadRaw(1, volume.DataStart, 1<<20)
	require.NoError(r.t, err)
	require.NotEmpty(r.t, ours)
	require.Equal(r.t, ours, theirs, "the copies differ")
}

func (r *rig) runs(path string) bool {
	_, ok := r.node.Runtime().(runtime.Host).System().ProcessRegistry.GetLocal(on(r.node.ID(), path))
	return ok
}

func TestPipeline_ResendsALostBatch(t *testing.T) {
	for name, later := range map[string]int{"the last one": 0, "before others": 3} {
		t.Run(name, func(t *testing.T) {
			r := newPairRig(t, model.TierCritical, time.Second)
			request := r.appendAndLose()
			for range later {
				r.send(volumeActor(1), r.appending(1))
				r.world.Run(time.Millisecond)
			}
			assert.Nil(t, r.outcome(request).Error)
			assert.Nil(t, r.write(1).Error, "the volume has stopped")
			r.requireEqualCopies()
		})
	}
}

func TestPipeline_ResendsOnceForAllReportsOfAGap(t *testing.T) {
	r := newPairRig(t, model.TierImportant, time.Second)
	r.appendAndLose()
	r.follower.node.Pause(100 * time.Millisecond)
	for range 3 {
		r.write(1)
	}
	r.requireEqualCopies()
	assert.Equal(t, 3+4, r.sent, "a batch was sent too often")
}

func TestPipeline_KeepsResendingToAFollowerThatResponds(t *testing.T) {
	for losses, arrives := range map[int]bool{5: true, 100: false} {
		r := newPairRig(t, model.TierCritical, time.Second)
		request, gap := r.appendAndLose(), false
		r.world.Tap(func(_, _ model.NodeID, message string, _ int) {
			gap = gap || message == "tiercel.v1.ReplicateRecordsReply"
		})
		for n := 0; n < losses && r.world.RunUntil(func() bool { return gap }, time.Second); n++ {
			r.loseMessages()
			gap = false
		}
		assert.Equal(t, arrives, r.outcome(request).Error == nil, "after %d losses", losses)
	}
}

func TestPipeline_AsksAgainForALostAcknowledgement(t *testing.T) {
	r := newPairRig(t, model.TierCritical, time.Second)
	m := r.appending(1)
	r.send(volumeActor(1), m)
	require.True(t, r.world.RunUntil(func() bool { return r.sent == 1 }, time.Second))
	r.loseMessages()
	assert.Equal(t, []string{workerNode, followerNode}, r.outcome(m.Header.Request).DurableOn)
	r.requireEqualCopies()
}

func TestPipeline_ACrashWithABatchInFlightDoesNotStopTheVolume(t *testing.T) {
	r := newPairRig(t, model.TierCritical, time.Second)
	m := r.appending(1)
	r.send(volumeActor(1), m)
	require.True(t, r.world.RunUntil(func() bool { return r.sent == 1 }, time.Second))
	r.node.Fail(pipelinePath)
	assert.Nil(t, r.outcome(m.Header.Request).Error)
	assert.EqualValues(t, 1, r.node.Counters().Restarts.Load())
	assert.Nil(t, r.write(1).Error)
	r.requireEqualCopies()
}

func TestPipeline_ACrashThatLosesABatchStopsTheVolumeAndBlamesNoPeer(t *testing.T) {
	for name, later := range map[string]bool{"the last one": false, "before another": true} {
		t.Run(name, func(t *testing.T) {
			r := newPairRig(t, model.TierCritical, time.Second)
			empty := r.follower.state().End
			request := r.appendAndLose()
			r.node.Fail(pipelinePath)
			if later {
				r.send(volumeActor(1), r.appending(1))
			}
			refusal := r.outcome(request).Error
			require.NotNil(t, refusal, "the follower does not have the record")
			assert.Contains(t, refusal.Message, "pipeline")
			assert.Empty(t, refusal.Details["suspect"])
			assert.Equal(t, empty, r.follower.state().End, "the follower wrote at another offset")
		})
	}
}

func TestPipeline_MergesOnlyBatchesOfOneVolume(t *testing.T) {
	batch := func(id, offset, end uint64) *transfer {
		return &transfer{stream: stream{id, 1}, offset: offset, end: end, records: &messages.Envelope{}}
	}
	p := &pipeline{queue: []*transfer{batch(1, 0, 10), batch(2, 10, 30), batch(1, 10, 20)}}
	assert.EqualValues(t, 20, p.dequeue(p.queue[0], 100).end)
	assert.Equal(t, []*transfer{batch(2, 10, 30)}, p.queue, "the batch of the other volume must stay")
}

func TestPipeline_ASlowPeerFillsOnlyItsOwnWindowAndThenGetsMergedBatches(t *testing.T) {
	writes := windowMessages.Default + 50
	r := newPairRig(t, model.TierImportant, time.Minute)
	r.openOn(r.addWorker("g"), 2, model.TierCritical)
	r.follower.node.Pause(10 * time.Second)
	for range writes {
		require.Nil(t, r.write(1).Error)
	}
	assert.Equal(t, windowMessages.Default, r.sent, "the window is not kept")

	m, began := r.appending(1), r.world.Elapsed()
	m.Volume = 2
	reply := ask[*messages.AppendRecordsReply](r.rig, diskPath+"/volume/2.1", m)
	assert.Equal(t, []string{workerNode, "g"}, reply.Items[0].DurableOn)
	assert.Less(t, r.world.Elapsed()-began, 50*time.Millisecond)

	r.sent = 0
	r.world.Run(10 * time.Second)
	assert.Equal(t, 1, r.sent, "the queued batches are one message")
	r.requireEqualCopies()
}

func TestPipeline_ASilentPeerIsSuspectedAndItsPipelineStops(t *testing.T) {
	r := newPairRig(t, model.TierCritical, time.Second)
	require.True(t, r.runs(pipelinePath))
	r.follower.node.Pause(time.Minute)
	assert.Equal(t, followerNode, r.write(1).Error.GetDetails()["suspect"])
	r.world.Run(time.Second)
	assert.False(t, r.runs(pipelinePath))
}

func TestPipeline_RunsOnlyWhileAVolumeNeedsIt(t *testing.T) {
	r := newPairRig(t, model.TierCritical, time.Second)
	assert.False(t, r.follower.runs(diskPath+"/pipeline/"+workerNode), "a follower sends no batches")
	r.fence(1)
	r.world.Run(time.Second)
	assert.False(t, r.runs(pipelinePath))

	r.openOn(r.follower, 2, model.TierCritical)
	m := r.appending(1)
	m.Volume = 2
	assert.Nil(t, ask[*messages.AppendRecordsReply](r.rig, diskPath+"/volume/2.1", m).Items[0].Error)

	r.node.Fail(diskPath)
	r.world.Run(time.Second)
	assert.False(t, r.runs(pipelinePath), "a restarted worker has no open volumes")
}

func TestPipeline_BatchesForAClosedCopyDoNotHoldTheWindow(t *testing.T) {
	r := newPairRig(t, model.TierCritical, time.Minute)
	host := r.node.Runtime().(runtime.Host)
	host.System().Root.Send(host.Local(pipelinePath), &messages.ShipBatch{ // the follower has no actor for volume 3
		Volume: 3, Generation: 1, End: 2 * maxLagBytes.Default,
		Records: &messages.Envelope{Type: "tiercel.v1.ReplicateRecords"},
	})
	m := r.appending(1)
	r.send(volumeActor(1), m)
	r.world.Run(100 * time.Millisecond)
	reply, ok := answerTo[*messages.AppendRecordsReply](r.rig, m.Header.Request)
	require.True(t, ok, "the append waits for the timeout of another volume")
	assert.Nil(t, reply.Items[0].Error)
}

// A connection that was given up may still deliver a batch, which then arrives twice.
func TestPipeline_ARepeatedBatchDoesNotStopTheCopy(t *testing.T) {
	r := newPairRig(t, model.TierCritical, time.Second)
	e := r.write(1).Extent
	repeat := func(end uint64) {
		r.follower.send(volumeActor(1), &messages.ReplicateRecords{
			Header: &messages.Header{}, Volume: 1, Generation: 1, Offset: e.Offset, End: end,
		})
		r.world.Run(50 * time.Millisecond)
	}
	repeat(endOf(e))
	next := r.write(1)
	require.Nil(t, next.Error)
	r.requireEqualCopies()

	repeat(endOf(next.Extent) + 1)
	assert.NotNil(t, r.write(1).Error, "a partial overlap is not a repeat")
}
