package disk

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestBudget_DisksShareTheBackgroundRateOfTheirNode(t *testing.T) {
	r := newDisksRig(t)
	last := r.fill(1, 3, 10)
	r.configure(&messages.Settings{NodeBackgroundBytesPerSecond: 100_000})
	require.Nil(t, r.fenceOn(diskA).Error)
	r.send(messages.DiskPath(diskB), r.copyFromA(last))
	r.send(messages.DiskPath(diskC), r.copyFromA(last))
	r.world.Run(12 * time.Second)
	assert.InDelta(t, 1_200_000, r.stores[diskB].Bytes()+r.stores[diskC].Bytes(), 100_000)
	assert.EqualValues(t, 2, r.budget.used[usedSettles].Load())

	r.node.Fail(messages.DiskPath(diskB))
	r.world.Run(20 * time.Second)
	assert.Zero(t, r.budget.used[usedSettles].Load(), "a failed actor returns its part")
	r.budget.used[usedSettles].Store(nodeCopies)
	reply := ask[*messages.SettleVolumeReply](r.rig, messages.DiskPath(diskB), r.copyFromA(last))
	assert.Equal(t, "overloaded", reply.Error.GetCode())
}

func TestBudget_AVolumeOnTwoLocalDisksAdvancesWhileOthersUseAllMemory(t *testing.T) {
	r := newDisksRig(t)
	r.budget.used[usedLagBytes].Store(2 * nodeLagBytes)
	r.budget.used[usedPendingBytes].Store(2 * nodePendingBytes)
	r.fill(1, 1, 5, diskB)
	digest := r.fenceOn(diskA).Digest
	require.NotEmpty(t, digest)
	assert.Equal(t, digest, r.fenceOn(diskB).Digest)
	assert.EqualValues(t, 2*nodeLagBytes, r.budget.used[usedLagBytes].Load())
}

// Such a copy can be large: a follower may have lagged, and after a recovery no member has a job.
func TestBudget_ACopyWithoutAJobAsksForBandwidth(t *testing.T) {
	r := newDisksRig(t)
	order := r.copyFromA(r.fill(1, 3, 10))
	order.Job = 0
	require.Nil(t, r.fenceOn(diskA).Error)
	require.Nil(t, ask[*messages.SettleVolumeReply](r.rig, messages.DiskPath(diskB), order).Error)
	assert.InDelta(t, order.SealedEnd, r.granted, 100)
}
