package disk

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

func TestDisk_CopiesEachNewLogMark(t *testing.T) {
	fs, node, mark := vfs.NewMemFS(1), datadir.NodeFile{RaftID: 7}, datadir.LogMark{}
	require.NoError(t, fs.MkdirAll("volumes"))
	require.NoError(t, datadir.LogMark{RaftID: node.RaftID, Index: 5}.CopyTo(fs))
	world := sim.NewWorld(1, sim.Options{})
	host := world.Client("w").Runtime().(runtime.Host)
	marks := func() (datadir.LogMark, datadir.CommitMark) {
		return mark, datadir.CommitMark{RaftID: mark.RaftID, Index: mark.Index / 2}
	}
	d := New(Config{FS: fs, Device: runtime.DataDevice(host), Marks: marks})
	pid, err := host.SpawnRoot("disk", func() runtime.Actor {
		return actorFunc(func(ctx *runtime.Context, msg any) {
			if copied, ok := msg.(*logMarkCopied); ok {
				d.onLogMarkCopied(copied)
			} else {
				d.copyLogMark(ctx)
			}
		})
	})
	require.NoError(t, err)
	world.Run(time.Second)
	assert.EqualValues(t, 5, datadir.ReadLogMark(fs, node), "the log has no mark yet after a start")
	for _, index := range []uint64{10, 20} {
		mark = datadir.LogMark{RaftID: node.RaftID, Index: index}
		host.System().Root.Send(pid, "a round")
		world.Run(time.Second)
		assert.Equal(t, index, datadir.ReadLogMark(fs, node))
		assert.Equal(t, index/2, datadir.ReadCommitMark(fs, node).Index)
	}
}
