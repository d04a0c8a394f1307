package sim

import (
	"io/fs"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/store/vfs"
)

func nodeWithDisks(paths ...string) *Node {
	n := NewWorld(1, Options{}).Client("n")
	for _, path := range paths {
		n.Mount(path, n.NewDisk(vfs.NewMemFS(1)))
	}
	return n
}

func openAt(t *testing.T, n *Node, path string) vfs.FS {
	opened, err := n.proc.Device(path).Open()
	require.NoError(t, err)
	return opened
}

func TestMount_ADiskThatHangsDelaysNoOtherAndOutlivesARestart(t *testing.T) {
	n := nodeWithDisks("/a", "/b")
	n.DiskAt("/a").Hang(time.Minute)
	n.Restart()
	var done []any
	for _, path := range []string{"/a", "/b"} {
		n.proc.Device(path).Offload(func() any { return path },
			func(result any, _ *runtime.WorkPanic) { done = append(done, result) })
	}
	n.world.Run(time.Second)
	require.Equal(t, []any{"/b"}, done)
	n.world.Run(time.Minute)
	require.Equal(t, []any{"/b", "/a"}, done)
}

func TestMount_ADiskTakesItsFilesAndFaultsToAnotherPath(t *testing.T) {
	n := nodeWithDisks("/a")
	_, err := n.proc.Device("/b").Open()
	require.ErrorIs(t, err, fs.ErrNotExist)
	old := openAt(t, n, "/a")
	require.NoError(t, old.MkdirAll("kept"))

	d := n.Unmount("/a")
	require.ErrorIs(t, old.Attached(), vfs.ErrDetached)
	mount, err := openAt(t, n, "/a").Mount()
	require.NoError(t, err)
	require.False(t, mount.IsRoot)

	d.Fail(vfs.FaultRule{Op: vfs.FaultMutate, Err: syscall.EROFS})
	n.Crash(true)
	n.Mount("/b", d)
	n.Restart()
	require.ErrorIs(t, old.MkdirAll("late"), syscall.EROFS)
	require.ErrorIs(t, old.Attached(), vfs.ErrCrashed)
	moved := openAt(t, n, "/b")
	require.ErrorIs(t, moved.Remove("kept"), syscall.EROFS)
	d.Recover()
	require.NoError(t, moved.Remove("kept"))
}
