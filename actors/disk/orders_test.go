package disk

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
	"tiercel/store/volume"
)

func TestWorker_ObeysNoOlderMasterAlsoAfterAPowerLoss(t *testing.T) {
	r := newRig(t, 1)
	require.Nil(t, r.open(1, 0).Error)
	for _, restarted := range []bool{false, true} {
		if restarted {
			r.restart()
		}
		r.term--
		assert.Equal(t, "stale_epoch", r.fence(1).Error.GetCode(), "restarted: %v", restarted)
		assert.False(t, r.state().Fenced, "restarted: %v", restarted)
		r.term++
	}
	assert.Nil(t, r.fence(1).Error)
}

func TestWorker_ANewMasterIsObeyedWhenItsEpochIsDurableAndTheOldOneNoMore(t *testing.T) {
	r := newRig(t, 1)
	require.Nil(t, r.open(1, 0).Error)
	r.node.HangDisk(300 * time.Millisecond)
	r.term++
	report := &messages.ReportVolumes{Header: r.header()}
	r.send(diskPath, report)
	r.world.Run(50 * time.Millisecond)
	r.term--
	late := &messages.ReportVolumes{Header: r.header()}
	r.send(diskPath, late)
	r.world.Run(100 * time.Millisecond)
	_, answered := answerTo[*messages.ReportVolumesReply](r, report.Header.Request)
	assert.False(t, answered, "after a power loss it would obey the old master")

	r.world.Run(time.Second)
	now, _ := answerTo[*messages.ReportVolumesReply](r, report.Header.Request)
	require.NotNil(t, now)
	assert.Nil(t, now.Error)
	before, _ := answerTo[*messages.ReportVolumesReply](r, late.Header.Request)
	assert.Equal(t, "stale_epoch", before.GetError().GetCode())
}

func TestWorker_TheDataDirectoryRefusesEpochsBelowOneThatAContentDiskStoredThere(t *testing.T) {
	r := newRig(t, 1)
	require.Nil(t, r.open(1, 0).Error)
	order := &messages.ReportVolumes{Header: r.header()}
	newer := epochOf(order)
	newer.Term++
	require.NoError(t, r.dir.RaiseEpoch(newer))
	assert.Equal(t, "stale_epoch", ask[*messages.ReportVolumesReply](r, diskPath, order).Error.GetCode())
}

func TestWorker_AnOrderToOpenThatComesTwiceChangesNothing(t *testing.T) {
	r := newRig(t, 1)
	require.Nil(t, r.open(1, 0).Error)
	first := r.write(1)
	require.Nil(t, first.Error)
	assert.Nil(t, r.open(1, 0).Error, "it is open")
	second := r.write(1)
	require.Nil(t, second.Error, "its writer is unaffected")
	assert.Equal(t, endOf(first.Extent), second.Extent.Offset)
}

// The first order is still at a slow disk when the master asks again.
func TestWorker_AnOrderToOpenThatComesAgainTooSoonIsAnsweredYes(t *testing.T) {
	for seed := range uint64(10) {
		r := newRig(t, seed)
		r.open(1, 0) // its epoch is durable
		r.fence(1)
		first := r.opening(2, volume.DataStart)
		r.send(diskPath, first)
		assert.Nil(t, r.open(2, volume.DataStart).Error, "seed %d: the master would take its disk for bad", seed)
		assert.Nil(t, r.write(2).Error, "seed %d", seed)
	}
}

// Two masters' steps may overtake each other on the way.
func TestWorker_AnOrderToOpenThatComesLateIsRefused(t *testing.T) {
	for name, meanwhile := range map[string]func(r *rig){
		"the volume was fenced":                 func(r *rig) { require.Nil(t, r.fence(1).Error) },
		"its actor failed":                      func(r *rig) { r.node.Fail(volumeActor(1)); r.world.Run(time.Second) },
		"it was opened at a higher generation":  func(r *rig) { require.Nil(t, r.open(2, r.state().End).Error) },
		"the worker was restarted":              func(r *rig) { r.restart() },
		"it was fenced, and the worker started": func(r *rig) { require.Nil(t, r.fence(1).Error); r.restart() },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, 1)
			require.Nil(t, r.open(1, 0).Error)
			require.Nil(t, r.write(1).Error)
			meanwhile(r)
			before := r.state()
			assert.NotNil(t, r.open(1, 0).Error)
			assert.Equal(t, before, r.state())
		})
	}
}

func TestWorker_WhatIsAcknowledgedLiesBelowTheFenceAndNothingComesAfterIt(t *testing.T) {
	acknowledged, refused := 0, 0
	for seed := range uint64(30) {
		r := newRig(t, seed)
		require.Nil(t, r.open(1, 0).Error)
		var requests []uint64
		for range 20 {
			m := r.appending(1)
			requests = append(requests, m.Header.Request)
			r.send(volumeActor(1), m)
			r.world.Run(time.Duration(r.world.Rand().IntN(400)) * time.Microsecond)
		}
		fenced := r.fence(1)
		require.Nil(t, fenced.Error)
		r.world.Run(time.Second)
		for _, request := range requests {
			m, answered := answerTo[*messages.AppendRecordsReply](r, request)
			switch {
			case !answered: // its actor was gone
			case m.Items[0].Error != nil:
				refused++
			default:
				acknowledged++
				assert.LessOrEqual(t, endOf(m.Items[0].Extent), fenced.Watermark,
					"seed %d: it is cut off with the end of the volume", seed)
			}
		}
		assert.Equal(t, fenced.Watermark, r.state().End, "seed %d: something was written after the fence", seed)
		again := r.fence(1)
		assert.Equal(t, fenced.Watermark, again.Watermark, "seed %d", seed)
		assert.Equal(t, fenced.Digest, again.Digest, "seed %d", seed)
	}
	assert.Positive(t, acknowledged)
	assert.Positive(t, refused)
}

func TestWorker_ARestartedVolumeGoesOnInAHigherGenerationWhereItWasIntact(t *testing.T) {
	r := newRig(t, 1)
	require.Nil(t, r.open(1, 0).Error)
	var last *messages.AppendedItem
	for range 5 {
		last = r.write(1)
		require.Nil(t, last.Error)
	}
	r.restart()
	end := r.state().End
	require.Equal(t, endOf(last.Extent), end, "all that was acknowledged is there")
	report := ask[*messages.ReportVolumesReply](r, diskPath, &messages.ReportVolumes{Header: r.header()})
	require.Len(t, report.Volumes, 1)
	assert.False(t, report.Volumes[0].Writable, "nobody has opened it")

	assert.Equal(t, "conflict", r.open(2, end+1).Error.GetCode(), "a gap")
	require.Nil(t, r.open(2, end).Error)
	next := r.write(2)
	require.Nil(t, next.Error)
	assert.Equal(t, end, next.Extent.Offset)
	late := ask[*messages.AppendRecordsReply](r, volumeActor(2), r.appending(1)).Items[0]
	assert.Equal(t, "volume_sealed", late.Error.GetCode(), "an append of before the restart")
}

func TestWorker_OnlyTheCopyThatIsNamedIsDropped(t *testing.T) {
	r := newRig(t, 1)
	drop := func(replicaGen uint64) *messages.Error {
		return ask[*messages.DropCopyReply](r, diskPath, &messages.DropCopy{
			Header: r.header(), Volume: 1, ReplicaGen: replicaGen,
		}).Error
	}
	require.Nil(t, r.open(1, 0).Error)
	require.Nil(t, r.open(2, volume.DataStart).Error)
	assert.NotNil(t, drop(1), "an order for the copy that was here before")
	require.Nil(t, r.write(2).Error, "the current one is unaffected")
	require.Nil(t, r.fence(2).Error)
	assert.NotNil(t, drop(1), "nor does it go when it takes nothing more")
	require.Nil(t, drop(2))
	_, here := r.volumes.State(1)
	assert.False(t, here)
	assert.Nil(t, drop(2), "the same order again")
}

// No follower notices the delay of the only copy.
func TestVolume_RefusesAnAppendWhenItsDiskDoesNotAnswer(t *testing.T) {
	r := newRig(t, 1)
	require.Nil(t, r.open(1, 0).Error)
	r.node.HangDisk(time.Hour)
	assert.Contains(t, r.write(1).Error.GetMessage(), "the disk of w does not answer")
}
