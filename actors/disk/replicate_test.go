package disk

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// followerRig is a primary with one follower, whose acknowledgements the test sends.
type followerRig struct {
	*rig
	end uint64 // of the last batch that the follower received
}

const followerNode = "f"

func newFollowerRig(t *testing.T, tier model.Tier) *followerRig {
	r := &followerRig{rig: newRig(t, 1)}
	_, err := r.world.Client(followerNode).Runtime().SpawnRoot(on(followerNode, volumeActor(1)), func() runtime.Actor {
		return actorFunc(func(_ *runtime.Context, msg any) {
			if m, ok := msg.(*messages.ReplicateRecords); ok {
				r.end = m.End
			}
		})
	})
	require.NoError(t, err)
	open := r.opening(1, 0)
	open.Tier, open.Members = uint32(tier), []string{workerNode, followerNode}
	require.Nil(t, ask[*messages.OpenVolumeReply](r.rig, diskPath, open).Error)
	return r
}

// acknowledge reports that the follower has written everything, and has synced up to watermark.
func (r *followerRig) acknowledge(generation, watermark uint64) {
	r.send(pipelinePath, &messages.ReplicateRecordsReply{
		Header: &messages.Header{}, Volume: 1, Generation: generation, Disk: followerNode, End: r.end,
		Watermark: watermark,
	})
	r.world.Run(50 * time.Millisecond)
}

func TestAppend_ReportsAsDurableOnlyTheReplicasThatHaveSynced(t *testing.T) {
	r := newFollowerRig(t, model.TierImportant)
	assert.Equal(t, []string{workerNode}, r.write(1).DurableOn, "the follower has not synced anything")
	r.world.Run(50 * time.Millisecond)
	r.acknowledge(1, r.end)
	assert.Equal(t, []string{workerNode}, r.write(1).DurableOn, "the follower has not synced this record")

	assert.Empty(t, newFollowerRig(t, model.TierRebuildable).write(1).DurableOn, "the primary has not synced")
}

func TestAppend_OfCriticalDataWaitsUntilTheFollowerHasSynced(t *testing.T) {
	r := newFollowerRig(t, model.TierCritical)
	request := r.appending(1)
	r.send(volumeActor(1), request)
	r.world.Run(100 * time.Millisecond)
	require.NotZero(t, r.end)
	r.acknowledge(1, r.end-1)
	r.acknowledge(2, r.end) // of another generation
	_, answered := answerTo[*messages.AppendRecordsReply](r.rig, request.Header.Request)
	require.False(t, answered, "the follower has not synced this record")

	r.acknowledge(1, r.end)
	reply, answered := answerTo[*messages.AppendRecordsReply](r.rig, request.Header.Request)
	require.True(t, answered)
	assert.Equal(t, []string{workerNode, followerNode}, reply.Items[0].DurableOn)
}

func TestAppend_OfARewrittenRecordWaitsForTheFollowerInEveryTier(t *testing.T) {
	r := newFollowerRig(t, model.TierImportant)
	request := r.appending(1)
	request.Items[0].SyncAll = true
	r.send(volumeActor(1), request)
	r.world.Run(100 * time.Millisecond)
	r.acknowledge(1, r.end)
	reply, answered := answerTo[*messages.AppendRecordsReply](r.rig, request.Header.Request)
	require.True(t, answered)
	assert.Equal(t, []string{workerNode, followerNode}, reply.Items[0].DurableOn)
}
