package gateway

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/messages"
)

// putExtents starts puts of the largest size.
func (r *writeRig) putExtents(tenant string, n int) {
	body := make([]byte, model.MaxExtentBytes)
	for i := range n {
		f := file(fmt.Sprint("/", i), len(body))
		f.Tenant = tenant
		r.send(&messages.Put{Header: &messages.Header{}, File: f, Body: body})
	}
	r.world.Run(200 * time.Millisecond)
}

func TestFlow_LargeWritesWaitForRoomAndDelayNoOthers(t *testing.T) {
	r := newWriteRig(t)
	r.mute = true
	r.putExtents("busy", 6)
	r.putExtents("other", 1)
	require.Len(t, r.appends, 4)
	r.put("/small")
	require.Len(t, r.appends, 5)
	for i, tenant := range []string{"busy", "other", "busy"} {
		r.inject(appended(r.appends[i]))
		r.world.Run(200 * time.Millisecond)
		require.Len(t, r.appends, 6+i)
		assert.Equal(t, tenant, r.appends[5+i].Items[0].Tenant)
	}
}

func TestFlow_AWaitingWriteLivesWhileThoseBeforeItProgress(t *testing.T) {
	r := newWriteRig(t)
	r.mute = true
	r.putExtents("busy", 5)
	for range 10 {
		for _, m := range r.appends {
			r.inject(&messages.Progress{Requests: []uint64{m.Header.Request}})
		}
		r.world.Run(time.Second)
	}
	assert.Empty(t, r.received)
	r.world.Run(5 * time.Second)
	assert.Len(t, r.received, 5, "without progress all of them end")
}

func TestUpload_PartsAreStagedInOrderAndShareTheFirstError(t *testing.T) {
	r := newWriteRig(t)
	r.send(&messages.OpenUpload{Header: &messages.Header{}, File: file("/a", 0)})
	r.world.Run(100 * time.Millisecond)
	upload := r.received[0].(*messages.OpenUploadReply).Upload
	for _, part := range []uint64{2, 1, 0} {
		require.Empty(t, r.commits)
		r.send(&messages.UploadPart{Header: &messages.Header{}, Upload: upload, Part: part, Body: make([]byte, 1+part)})
		r.world.Run(100 * time.Millisecond)
	}
	require.Len(t, r.appends, 3)
	r.outcome(r.commits[0], refusedWith(model.CodeTooLarge, ""))
	require.Len(t, r.commits, 1)
	assert.Equal(t, []uint64{1, 2, 3}, stagedSizes(r.commits[0]))
	assert.EqualValues(t, model.CodeTooLarge, r.received[3].(*messages.UploadPartReply).Error.GetCode())
}

func TestUpload_APartThatExpiresBehindARejectedOneReportsThatCause(t *testing.T) {
	r := newWriteRig(t)
	r.send(&messages.OpenUpload{Header: &messages.Header{}, File: file("/a", 0)})
	r.world.Run(100 * time.Millisecond)
	upload := r.received[0].(*messages.OpenUploadReply).Upload
	for _, part := range []uint64{1, 0} { // the later part takes the last space
		r.send(&messages.UploadPart{Header: &messages.Header{}, Upload: upload, Part: part, Body: []byte("x")})
		r.world.Run(10 * time.Millisecond)
		r.refusal = model.Errorf(model.CodeClusterFull, "", "full").With(model.DetailReason, model.ReasonReclaiming)
	}
	r.world.Run(time.Minute)
	require.Len(t, r.appends, 1)
	require.Len(t, r.received, 3)
	for _, reply := range r.received[1:] {
		assert.EqualValues(t, model.CodeClusterFull, reply.(*messages.UploadPartReply).Error.GetCode())
	}
}

func TestUpload_AStoredPartForgetsThatItWasRejected(t *testing.T) {
	r := newWriteRig(t)
	r.send(&messages.OpenUpload{Header: &messages.Header{}, File: file("/a", 0)})
	r.world.Run(100 * time.Millisecond)
	upload := r.received[0].(*messages.OpenUploadReply).Upload
	r.refusal = model.Errorf(model.CodeClusterFull, "", "full").With(model.DetailReason, model.ReasonReclaiming)
	r.send(&messages.UploadPart{Header: &messages.Header{}, Upload: upload, Part: 1, Body: []byte("x")})
	r.world.Run(10 * time.Millisecond)
	r.refusal = nil
	r.world.Run(time.Minute) // part 0 never arrives
	require.Len(t, r.appends, 1)
	require.Len(t, r.received, 2)
	assert.EqualValues(t, model.CodeDeadlineExceeded, r.received[1].(*messages.UploadPartReply).Error.GetCode())
}

func TestBegin_RejectedWritesAreRetriedOnceForEachPause(t *testing.T) {
	r := newWriteRig(t)
	r.refusal = model.Errorf(model.CodeUnavailable, "begin", "busy")
	began := r.world.Elapsed()
	r.putExtents("busy", 3)
	r.world.Run(2 * time.Second)
	pauses := int((r.world.Elapsed() - began) / (20 * time.Millisecond))
	assert.Greater(t, len(r.begun), pauses)
	assert.LessOrEqual(t, len(r.begun), 3*(1+pauses))
}

func TestUpload_AsksForItsSchemeAndReportsPartsThatGotReplicas(t *testing.T) {
	r, f := newWriteRig(t), file("/a", 9)
	f.Erasure = uint32(model.SchemeOf(4, 2))
	r.send(&messages.OpenUpload{Header: &messages.Header{}, File: f})
	r.world.Run(100 * time.Millisecond)
	upload := r.received[0].(*messages.OpenUploadReply).Upload
	for i, m := range []messages.Headed{
		&messages.UploadPart{Header: &messages.Header{}, Upload: upload, Body: make([]byte, 9)},
		&messages.FinishUpload{Header: &messages.Header{}, Upload: upload, File: f},
	} {
		r.send(m)
		r.world.Run(100 * time.Millisecond)
		r.outcome(r.commits[i], &messages.CommandResult{Id: 5})
		assert.Equal(t, f.Erasure, r.begun[i].Erasure)
	}
	assert.Equal(t, f.Erasure, r.received[2].(*messages.PutReply).ErasureWanted)
}

func TestFlow_ReportsWhereWritesWait(t *testing.T) {
	r := newWriteRig(t)
	r.put("/same")
	r.put("/same")
	r.mute = true
	r.putExtents("busy", 6)
	waited := map[pace.Resource]time.Duration{}
	meters := r.world.Node("here").Runtime().(runtime.Host).Meters()
	meters.Waits = func(r pace.Resource, d time.Duration) { waited[r] += d }
	defer func() { meters.Waits = nil }() // all simulated nodes share them
	r.world.Run(time.Second)
	for resource, writes := range map[pace.Resource]float64{
		pace.Log: 1, pace.PathOrder: 1, pace.Replicas: 4, pace.TierWindow: 2,
	} {
		assert.InEpsilon(t, writes, waited[resource].Seconds(), 0.11, resource)
	}
	assert.Len(t, waited, 4)
}

func TestFlow_GrowsWithTheDisksOfANode(t *testing.T) {
	f := &flow{bytes: 100}
	(&op{flow: f}).setPrimary("a.1")
	o := &op{flow: f}
	for disk, full := range map[string]bool{"a.1": true, "b.1": true, "a.2": false} {
		o.setPrimary(disk)
		assert.Equal(t, full, f.full(100), disk)
	}
	o.leaveFlow()
	assert.Equal(t, map[string]int{"a.1": 1}, f.primaries)
}
