package actors

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

const firstCluster, secondCluster = "c-0000000000000001", "c-0000000000000002"

func openToJoin(t *testing.T, fs vfs.FS) *Data {
	d, err := OpenData(fs, rand.NewChaCha8([32]byte{}), true)
	require.NoError(t, err)
	return d
}

func TestFound_APowerLossAtAnyStepLeavesAWaitingNodeOrAFounder(t *testing.T) {
	for step, crashed := 1, true; crashed; step++ {
		for seed := range uint64(8) {
			fs := vfs.NewMemFS(seed)
			d := openToJoin(t, fs)
			fs.CrashAfter(step, nil)
			crashed = d.found(firstCluster) != nil
			require.True(t, crashed || step > 2)
			d = openToJoin(t, fs.Crash(rand.New(rand.NewPCG(seed, 0)), true))
			founded := d.Dir.Identity().ClusterID == firstCluster
			holds, err := d.holdsLog()
			require.NoError(t, err)
			require.Equal(t, founded, holds, "step %d", step)
			require.True(t, crashed || founded)

			require.NoError(t, d.found(secondCluster))
			require.Equal(t, founded, d.Dir.Identity().ClusterID == firstCluster, "it has founded twice")
			_, log, err := d.openWAL()
			require.NoError(t, err)
			require.NotZero(t, log.Last)
		}
	}
}

func TestFound_LeavesANodeThatHasJustJoinedAsItIs(t *testing.T) {
	d := openToJoin(t, vfs.NewMemFS(1))
	require.NoError(t, d.Dir.UpdateNode(func(n *datadir.NodeFile) { n.ClusterID = firstCluster }))
	require.NoError(t, d.found(secondCluster))
	holds, err := d.holdsLog()
	require.NoError(t, err)
	require.False(t, holds)
}
