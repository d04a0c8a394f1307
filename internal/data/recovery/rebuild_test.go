package recovery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/store/kv"
)

func TestNextGeneration_TwoRestoresOfOneBackupShareNoVersion(t *testing.T) {
	restored := func(generation uint64) (applied uint64) {
		b := &base{cat: catalog.New(kv.NewIndex())}
		_, err := b.cat.Apply(1, &messages.Command{Kind: &messages.Command_Bootstrap{Bootstrap: &messages.Bootstrap{
			ClusterId: "c", ReplicationFactor: 2, ClusterVersion: upgrade.Newest,
		}}})
		require.NoError(t, err)
		require.NoError(t, b.startGeneration(generation, "fork", "n-1", time.Unix(1000, 0)))
		return b.cat.Applied()
	}
	assert.GreaterOrEqual(t, restored(3)-restored(2), uint64(storage.RecoveryGap))
}
