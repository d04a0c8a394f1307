package disk

import (
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// Repair may choose a worker for a new replica before it knows of the longer copy there.
func TestSettle_DoesNotTrimACopyFromBeforeARecovery(t *testing.T) {
	fs := vfs.NewMemFS(1)
	require.NoError(t, fs.MkdirAll("tmp"))
	volumes, _, err := volume.Open(fs, volume.Options{})
	require.NoError(t, err)
	w, err := volumes.Create(model.TierCritical, 7, 1, 5, model.Fragment{})
	require.NoError(t, err)
	_, err = w.AppendBatch([]volume.Record{{Tenant: "default", Path: "/newer", Body: []byte("content")}}, true)
	require.NoError(t, err)
	_, err = volumes.Fence(7)
	require.NoError(t, err)
	s := firstSettle(volumes, &messages.SettleVolume{
		Volume: 7, Tier: 1, Generation: 1, ReplicaGen: 100, SealedEnd: volume.DataStart, KeepTailBelow: 100,
	})
	state, _ := volumes.State(7)
	require.Greater(t, state.End, uint64(volume.DataStart), "the tail was cut")
	require.Equal(t, model.CodeConflict, model.CodeOf(s.err))
}
