package disk

import (
	"crypto/sha256"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/volume"
)

// lateDevice holds back one offloaded function, so that later ones overtake it.
type lateDevice struct {
	runtime.Device
	countdown int    // the function that brings it to zero is held
	release   func() // nil until one is held
}

func (d *lateDevice) Offload(work func() any, done func(any, *runtime.WorkPanic)) {
	d.countdown--
	if d.countdown == 0 {
		d.release = func() { d.Device.Offload(work, done) }
		return
	}
	d.Device.Offload(work, done)
}

// holdStep sends an order, and holds back its disk step of this number. It returns nil if the order has fewer steps.
func (r *disksRig) holdStep(disk string, order reply, step int) (release func()) {
	path, device := messages.DiskPath(disk), r.devices[disk]
	ask[*messages.ReportVolumesReply](r.rig, path, &messages.ReportVolumes{Header: r.header()}) // raises the epoch
	device.countdown = step
	r.send(path, order)
	require.True(r.t, r.world.RunUntil(func() bool {
		_, ended := answerTo[reply](r.rig, order.GetHeader().Request)
		return ended || device.release != nil
	}, time.Minute))
	return device.release
}

// Each disk step of an order is delayed in turn, until a newer order has completed the same copy.
func TestLateStep_LeavesTheCopyThatANewerOrderHasVerified(t *testing.T) {
	pathB := messages.DiskPath(diskB)
	for name, older := range map[string]func(r *disksRig, whole *messages.SettleVolume, firstEnd uint64) reply{
		"the discarding of a wrong copy": func(_ *disksRig, m *messages.SettleVolume, _ uint64) reply {
			m.Digest = make([]byte, sha256.Size)
			return m
		},
		"a settle from before the volume grew": func(_ *disksRig, m *messages.SettleVolume, firstEnd uint64) reply {
			m.SealedEnd = firstEnd
			return m
		},
		"a shorter replacement": func(r *disksRig, m *messages.SettleVolume, firstEnd uint64) reply {
			require.NoError(r.t, r.stores[diskB].Receive(3, 1, 1, m.ReplicaGen, model.Fragment{}))
			require.NoError(r.t, r.stores[diskB].Fill(1, volume.DataStart, make([]byte, firstEnd-volume.DataStart)))
			m.SealedEnd = firstEnd
			return m
		},
		"a drop from before the copy was adopted": func(_ *disksRig, m *messages.SettleVolume, _ uint64) reply {
			return &messages.DropCopy{Header: m.Header, Volume: 1, ReplicaGen: m.ReplicaGen}
		},
		"the creation of an earlier copy": func(r *disksRig, _ *messages.SettleVolume, _ uint64) reply {
			m := r.opening(1, 0)
			m.Tier, m.Members = 3, []string{diskB}
			return m
		},
	} {
		t.Run(name, func(t *testing.T) {
			for step := 1; ; step++ {
				r := newDisksRig(t)
				last := r.fill(1, 3, 2)
				newer := r.copyFromA(last)
				newer.Digest, newer.Replace = r.fenceOn(diskA).Digest, true
				release := r.holdStep(diskB, older(r, r.copyFromA(last), last.Offset), step)
				if release == nil {
					require.Greater(t, step, 1)
					return
				}
				require.Nil(t, ask[*messages.SettleVolumeReply](r.rig, pathB, newer).Error)
				release()
				r.world.Run(time.Second)
				_, err := r.stores[diskB].Settle(1, newer.SealedEnd, newer.Digest)
				assert.NoError(t, err, "step %d", step)
			}
		})
	}
}

func TestLateStep_AReopeningDoesNotUndoItsFence(t *testing.T) {
	r := newDisksRig(t)
	reopen := r.opening(2, endOf(r.fill(1, 1, 1)))
	reopen.Members = []string{diskA}
	release := r.holdStep(diskA, reopen, 1)
	fence := &messages.FenceVolume{Header: r.header(), Volume: 1, Generation: 2}
	require.Nil(t, ask[*messages.FenceVolumeReply](r.rig, pathA, fence).Error)
	release()
	r.world.Run(time.Second)

	assert.NotContains(t, r.node.Actors(), messages.VolumePath(diskA, 1, 2))
	state, _ := r.stores[diskA].State(1)
	assert.True(t, state.Sealed)
	assert.EqualValues(t, 2, state.Generation)
}

func TestLateOrder_DoesNotTrimACopyThatFollowsANewerRow(t *testing.T) {
	r := newDisksRig(t)
	last := r.fill(1, 3, 2)
	r.fenceOn(diskA)
	settle := func(index, end uint64) (code string, length uint64) {
		m := r.copyFromA(last)
		m.RowIndex, m.SealedEnd = index, end
		code = ask[*messages.SettleVolumeReply](r.rig, messages.DiskPath(diskB), m).Error.GetCode()
		state, _ := r.stores[diskB].State(1)
		return code, state.End
	}
	settle(20, endOf(last))
	code, length := settle(19, last.Offset)
	assert.Equal(t, "conflict", code)
	assert.Equal(t, endOf(last), length)

	code, length = settle(21, last.Offset)
	assert.Empty(t, code)
	assert.Equal(t, last.Offset, length)

	r.term++
	code, _ = settle(1, endOf(last))
	assert.Empty(t, code, "a recovered log can have lower indexes")
}

// The master takes the reply as proof that the copy is readable now, and may then drop another copy.
func TestRepeatedOrder_ReadsACopyThatIsAlreadySealed(t *testing.T) {
	r := newDisksRig(t)
	pathB := messages.DiskPath(diskB)
	last := r.fill(1, 3, 2)
	digest := r.fenceOn(diskA).Digest
	order := func() *messages.SettleVolumeReply {
		m := r.copyFromA(last)
		m.Digest = digest
		return ask[*messages.SettleVolumeReply](r.rig, pathB, m)
	}
	require.Nil(t, order().Error)

	fs, err := r.devices[diskB].Open()
	require.NoError(t, err)
	f, err := fs.Open("volumes/t3/1.vol")
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("rot"), int64(last.Offset+last.RecordBytes/2))
	require.NoError(t, err)
	require.NoError(t, f.Close())

	require.Nil(t, order().Error)
	assert.NoError(t, r.stores[diskB].Scan(1, func(uint64, volume.Record, volume.Placed) error { return nil }))
}
