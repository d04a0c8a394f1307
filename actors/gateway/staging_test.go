package gateway

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/checksum"
)

// stagingRig has one upload, whose part n has n+1 bytes.
type stagingRig struct {
	*writeRig
	upload uint64
}

// awaitRequest is added to the number of a part for the request of its AwaitPart.
const awaitRequest = 100

func newStagingRig(t *testing.T) *stagingRig {
	r := &stagingRig{writeRig: newWriteRig(t)}
	r.send(&messages.OpenUpload{Header: &messages.Header{}, File: file("/a", 0)})
	r.world.Run(100 * time.Millisecond)
	r.upload = r.received[0].(*messages.OpenUploadReply).Upload
	return r
}

func (r *stagingRig) part(n uint64, mayDefer bool) {
	r.send(&messages.UploadPart{
		Header: &messages.Header{Request: n}, Upload: r.upload, Part: n, Body: make([]byte, n+1), MayDefer: mayDefer,
	})
	r.world.Run(20 * time.Millisecond)
}

func (r *stagingRig) await(n uint64) {
	r.send(&messages.AwaitPart{Header: &messages.Header{Request: awaitRequest + n}, Upload: r.upload, Part: n})
	r.world.Run(20 * time.Millisecond)
}

// deferPart sends a part as a client with spare memory does.
func (r *stagingRig) deferPart(n uint64) {
	r.part(n, true)
	require.True(r.t, r.reply(n).GetDeferred())
	r.await(n)
}

// reply returns the only reply to a request for a part, or nil.
func (r *stagingRig) reply(request uint64) (reply *messages.UploadPartReply) {
	for _, m := range r.received {
		if m, ok := m.(*messages.UploadPartReply); ok && m.Header.Request == request {
			require.Nil(r.t, reply, "request %d has two replies", request)
			reply = m
		}
	}
	return reply
}

func (r *stagingRig) requireStaged(request uint64, bodyHeld bool) {
	reply := r.reply(request)
	require.NotNil(r.t, reply, "request %d", request)
	require.Nil(r.t, reply.Error)
	require.False(r.t, reply.Deferred)
	require.Equal(r.t, bodyHeld, reply.BodyHeld, "request %d", request)
}

func stagedSizes(c *messages.Command) (sizes []uint64) {
	for _, e := range c.GetStageExtents().GetExtents() {
		sizes = append(sizes, e.BodyBytes)
	}
	return sizes
}

func TestStaging_DeferredPartsShareTheCommandOfTheNextOtherPart(t *testing.T) {
	r := newStagingRig(t)
	r.deferPart(0)
	r.deferPart(1)
	require.Empty(t, r.commits)
	r.part(2, false)
	require.Len(t, r.commits, 1)
	assert.Equal(t, []uint64{1, 2, 3}, stagedSizes(r.commits[0]))
	r.deferPart(3)
	require.Nil(t, r.reply(awaitRequest+0), "the body may still be needed")

	r.outcome(r.commits[0], &messages.CommandResult{Id: 5})
	for _, request := range []uint64{awaitRequest + 0, awaitRequest + 1, 2} {
		r.requireStaged(request, false)
	}
	require.Len(t, r.commits, 1, "part 3 waits for the next ones")
	require.Nil(t, r.reply(awaitRequest+3))

	r.send(&messages.FinishUpload{Header: &messages.Header{}, Upload: r.upload, File: file("/a", 10)})
	r.world.Run(20 * time.Millisecond)
	require.Len(t, r.commits, 2, "the end of the upload ends that wait")
	stage := r.commits[1].GetStageExtents()
	assert.Equal(t, []uint64{5, 3}, []uint64{stage.Upload, stage.First})
	r.outcome(r.commits[1], &messages.CommandResult{Id: 5})
	assert.EqualValues(t, 4, r.commits[2].GetCommitUpload().Extents)
	r.outcome(r.commits[2], &messages.CommandResult{Version: 9})
	assert.Len(t, r.received[len(r.received)-1].(*messages.PutReply).Volumes, 4)
}

func TestStaging_ThePartsOfASlowClientWaitForOneSecondAndAreNoSlowWrites(t *testing.T) {
	r := newStagingRig(t)
	r.part(0, true)
	r.world.Run(900 * time.Millisecond)
	r.deferPart(1)
	require.Empty(t, r.commits)
	r.world.Run(200 * time.Millisecond)
	require.Len(t, r.commits, 1)
	assert.Equal(t, []uint64{1, 2}, stagedSizes(r.commits[0]))
	assert.Zero(t, r.inUse, "compaction would yield")

	r.outcome(r.commits[0], &messages.CommandResult{Id: 5})
	r.await(0) // after its part has ended
	r.requireStaged(awaitRequest+0, false)
	r.requireStaged(awaitRequest+1, false)
}

func TestStaging_ADeferredPartIsWrittenAgainIfItsVolumeHasLostIt(t *testing.T) {
	r := newStagingRig(t)
	r.deferPart(0)
	r.part(1, true)
	r.part(2, false)
	sealed, staged := refusedWith(model.CodeVolumeSealed, ""), &messages.CommandResult{Id: 5}
	for i, step := range []struct {
		sizes  []uint64
		result *messages.CommandResult
	}{
		{[]uint64{1, 2, 3}, sealed}, {[]uint64{1}, staged}, {[]uint64{2}, sealed}, {[]uint64{2}, staged},
		{[]uint64{3}, staged},
	} {
		require.Len(t, r.commits, i+1)
		require.Equal(t, step.sizes, stagedSizes(r.commits[i]))
		r.outcome(r.commits[i], step.result)
		r.outcome(r.commits[0], sealed) // a late duplicate
	}
	require.Len(t, r.appends, 4)
	assert.Len(t, r.appends[3].Items[0].Body, 2)
	assert.Equal(t, r.appends[3].Volume, r.commits[3].GetStageExtents().Extents[0].Volume)
	r.await(1)
	assert.True(t, r.reply(1).Deferred)
	r.requireStaged(awaitRequest+0, false)
	r.requireStaged(awaitRequest+1, true)
	r.requireStaged(2, false)
}

func TestStaging_TheFinishOfAnUploadGetsTheErrorOfADeferredPart(t *testing.T) {
	r := newStagingRig(t)
	r.deferPart(0)
	r.deferPart(1)
	r.send(&messages.FinishUpload{Header: &messages.Header{}, Upload: r.upload, File: file("/a", 3)})
	r.world.Run(20 * time.Millisecond)
	r.outcome(r.commits[0], refusedWith(model.CodeTooLarge, ""))
	require.Len(t, r.commits, 1)
	assert.EqualValues(t, model.CodeTooLarge, r.reply(awaitRequest+1).Error.GetCode())
	assert.EqualValues(t, model.CodeTooLarge, r.received[len(r.received)-1].(*messages.PutReply).Error.GetCode())
}

func TestStaging_TheErrorOfADeferredPartOutlivesTheUpload(t *testing.T) {
	r := newStagingRig(t)
	r.deferPart(0)
	r.world.Run(1100 * time.Millisecond)
	r.outcome(r.commits[0], &messages.CommandResult{Code: string(model.CodeQuotaExceeded)})
	r.world.Run(5 * time.Second)
	r.part(1, true)
	assert.Equal(t, string(model.CodeQuotaExceeded), r.reply(1).Error.GetCode())

	r.send(&messages.DropUpload{Header: &messages.Header{}, Upload: r.upload})
	r.part(2, true)
	assert.Contains(t, r.reply(2).Error.GetMessage(), "is gone")
}

func TestPut_ABodyThatNoLongerMatchesItsChecksumsIsNotSentToAnotherVolume(t *testing.T) {
	for content, appends := range map[string]int{"abc": 2, "abd": 1} {
		r := newWriteRig(t)
		r.mute = true
		r.send(&messages.Put{
			Header: &messages.Header{}, File: file("/a", 3), Body: []byte(content),
			BlockChecksums: checksum.AppendBlocks(nil, []byte("abc")),
		})
		r.world.Run(3 * time.Second)
		require.Len(t, r.appends, appends)
		assert.Len(t, r.received, 2-appends)
		assert.Len(t, r.appends[0].Items[0].BlockChecksums, 4)
	}
}
