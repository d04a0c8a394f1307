package disk

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// copying is an order to copy a record to the end of volume 1.
func (r *rig) copying(e *messages.Extent, source string) *messages.CopyRecord {
	h := r.header()
	h.BudgetMs = 1000
	return &messages.CopyRecord{Header: h, Extent: e, Source: source, Volume: 1, Generation: 1}
}

func TestCopyRecord_AppendsOnlyAVerifiedRecord(t *testing.T) {
	r := newRig(t, 1)
	require.Nil(t, r.open(1, 0).Error)
	e := r.write(1).Extent
	reply := ask[*messages.CopyRecordReply](r, diskPath, r.copying(e, workerNode))
	require.Nil(t, reply.Error)
	assert.Equal(t, endOf(e), reply.Extent.Offset)
	assert.Equal(t, []string{workerNode}, reply.DurableOn)

	e.HeaderCrc32C++
	assert.True(t, ask[*messages.CopyRecordReply](r, diskPath, r.copying(e, workerNode)).Unread)
	assert.Equal(t, endOf(reply.Extent), r.state().End)
}

func TestCopyRecord_OfAnOlderEpochAppendsNothing(t *testing.T) {
	t.Run("the disk accepts a newer one", func(t *testing.T) {
		copyAcrossEpochs(t, func(r *rig, newer *messages.ReportVolumes) {
			ask[*messages.ReportVolumesReply](r, diskPath, newer)
		})
	})
	t.Run("a content disk stores a newer one", func(t *testing.T) {
		copyAcrossEpochs(t, func(r *rig, newer *messages.ReportVolumes) {
			require.NoError(t, r.dir.RaiseEpoch(epochOf(newer)))
		})
	})
}

// copyAcrossEpochs calls raise while a record is being read, and checks that the record is not appended.
func copyAcrossEpochs(t *testing.T, raise func(r *rig, newer *messages.ReportVolumes)) {
	r := newRig(t, 2)
	require.Nil(t, r.open(1, 0).Error)
	e := r.write(1).Extent
	var answer func()
	_, err := r.master.Runtime().SpawnRoot(on("m", diskPath), func() runtime.Actor {
		return actorFunc(func(_ *runtime.Context, msg any) {
			if m, ok := msg.(*messages.ReadExtent); ok {
				answer = func() {
					r.send(diskPath, &messages.ReadExtentReply{Header: m.Header, Body: make([]byte, m.To)})
				}
			}
		})
	})
	require.NoError(t, err)
	reading, late := r.copying(e, "m"), r.copying(e, workerNode)
	r.send(diskPath, reading)
	require.True(t, r.world.RunUntil(func() bool { return answer != nil }, time.Second))
	r.term++
	raise(r, &messages.ReportVolumes{Header: r.header()})
	answer()
	assert.Equal(t, "stale_epoch", ask[*messages.CopyRecordReply](r, diskPath, late).Error.GetCode())
	r.world.Run(time.Second)
	assert.Equal(t, endOf(e), r.state().End, "an order of the old master took effect")
}

func TestCopyRecord_LimitsItsOrdersAndReportsASilentSource(t *testing.T) {
	for _, c := range []struct{ bytes, fit uint64 }{{1, uint64(maxRecordCopies.Default)}, {maxRecordCopyBytes / 4, 4}} {
		r := newRig(t, 3)
		e := &messages.Extent{BodyBytes: c.bytes}
		for range 2 { // the timeouts free all places
			for range c.fit {
				r.send(diskPath, r.copying(e, "m"))
			}
			last := r.request
			refused := ask[*messages.CopyRecordReply](r, diskPath, r.copying(e, "m"))
			assert.Equal(t, "overloaded", refused.Error.GetCode())
			assert.False(t, refused.Unread)
			r.world.Run(2 * time.Second)
			timedOut, _ := answerTo[*messages.CopyRecordReply](r, last)
			assert.True(t, timedOut.GetUnread())
		}
	}
}

func TestCopyRecord_EndsWhateverBudgetTheOrderNames(t *testing.T) {
	r := newRig(t, 4)
	order := r.copying(&messages.Extent{BodyBytes: maxRecordCopyBytes}, "m")
	order.Header.BudgetMs = time.Hour.Milliseconds()
	r.send(diskPath, order)
	r.world.Run(recordStepTimeout.Default + time.Second)
	reply, _ := answerTo[*messages.CopyRecordReply](r, order.Header.Request)
	assert.True(t, reply.GetUnread(), "the order still blocks all others")
}

// A primary reports progress only every checkEvery. With a shorter timeout, a record whose replication takes longer
// than that timeout could never be moved.
func TestCopyRecord_WaitsForASlowAppendEvenWithTheLeastTimeout(t *testing.T) {
	knob, seed := recordStepTimeout, uint64(1)
	options := sim.Options{Knobs: regexp.MustCompile(knob.Name)}
	for sim.NewWorld(seed, options).Knob(knob.Name, int64(knob.Default), int64(knob.Min)) != int64(knob.Min) {
		seed++
	}
	r := newRigWith(t, seed, options)
	follower := r.addWorker(followerNode)
	r.openOn(follower, 1, model.TierCritical)
	e := r.write(1).Extent
	follower.node.HangDisk(2 * knob.Min) // shorter than the timeout of appends
	reply := ask[*messages.CopyRecordReply](r, diskPath, r.copying(e, workerNode))
	require.Nil(t, reply.Error)
	assert.Equal(t, []string{workerNode, followerNode}, reply.DurableOn)
}
