package recovery

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/kv"
	"tiercel/store/vfs"
)

// Such a directory may be all that is left of a cluster. With the mark, the recovered node would refuse to start.
func TestNewLog_ClearsTheMarkOfADirectoryThatWasRefusedAsAnOldCopy(t *testing.T) {
	dir, err := datadir.Open(vfs.NewMemFS(1), entropy(7), false)
	require.NoError(t, err)
	defer dir.Close()
	require.NoError(t, dir.UpdateNode(func(n *datadir.NodeFile) { n.StaleAt = 9 }))
	index := kv.NewIndex()
	b := &base{cat: catalog.New(index), index: index}
	_, err = b.cat.Apply(1, &messages.Command{Kind: &messages.Command_Bootstrap{Bootstrap: &messages.Bootstrap{
		ClusterId: "c-0123456789abcdef", ReplicationFactor: 2, ClusterVersion: upgrade.Newest,
	}}})
	require.NoError(t, err)

	require.NoError(t, newLog(dir, b, &Report{ClusterID: "c-0123456789abcdef", Generation: 2}, entropy(8)))
	assert.Zero(t, dir.Identity().StaleAt)
	assert.GreaterOrEqual(t, dir.Identity().Incarnation, uint64(9), "workers remember the original's start count")
}
