package datadir

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

func nodeWithDisk(t *testing.T, seed byte) (*Dir, *Disk) {
	dir, err := Open(vfs.NewMemFS(1), rand.NewChaCha8([32]byte{seed}), false)
	require.NoError(t, err)
	require.NoError(t, dir.UpdateNode(func(n *NodeFile) { n.Mounts = []Mount{{Path: "/a", Added: true}} }))
	disk, err := dir.FormatDisk(vfs.NewMemFS(2), "n.1")
	require.NoError(t, err)
	return dir, disk
}

func TestFormatDisk_ACrashLeavesADiskOrAnEmptyDirectory(t *testing.T) {
	dir, _ := nodeWithDisk(t, 1)
	for n := range 120 {
		fs := vfs.NewMemFS(1)
		require.NoError(t, fs.MkdirAll(dirLostFound))
		var after *vfs.MemFS
		fs.CrashAfter(1+n/4, func() { after = fs.Crash(rand.New(rand.NewPCG(1, uint64(n))), n%4 > 0) })
		if _, err := dir.FormatDisk(fs, "n.2"); after == nil {
			require.NoError(t, err)
			return
		}
		content, err := ExamineDisk(after)
		require.NoError(t, err)
		require.Empty(t, content.Foreign)
	}
	t.Fatal("FormatDisk never finished")
}

func TestOpenDisk_RefusesWhatIsLockedForeignOrDamaged(t *testing.T) {
	dir, disk := nodeWithDisk(t, 1)
	_, err := dir.OpenDisk(disk.FS)
	require.ErrorContains(t, err, "in use")
	require.NoError(t, disk.Close())
	other, _ := nodeWithDisk(t, 2)
	_, err = other.OpenDisk(disk.FS)
	require.Equal(t, model.CodeConflict, model.CodeOf(err))
	_, err = dir.FormatDisk(disk.FS, "n.2")
	require.Equal(t, model.CodeConflict, model.CodeOf(err))

	text, err := vfs.ReadFile(disk.FS, diskFile, maxNodeFile)
	require.NoError(t, err)
	require.NoError(t, disk.FS.Remove(spareDiskFile))
	for key, want := range map[string]model.Code{"format: ": model.CodeInvalidArgument, "term: ": model.CodeCorrupt} {
		require.NoError(t, files.Replace(disk.FS, diskFile, bytes.Replace(text, []byte(key), []byte(key+"9"), 1)))
		_, err = dir.OpenDisk(disk.FS)
		require.Equal(t, want, model.CodeOf(err), key)
	}
}

func TestOpenToStart_ANewDirectoryTakesItsNodeFromTheDisks(t *testing.T) {
	lost, disk := nodeWithDisk(t, 1)
	_, foreign := nodeWithDisk(t, 2)
	fs, random := vfs.NewMemFS(3), rand.NewChaCha8([32]byte{3})
	_, err := OpenToStart(fs, random, false, disk.Identity())
	require.ErrorContains(t, err, "--join")
	_, err = OpenToStart(fs, random, true, disk.Identity(), foreign.Identity())
	require.ErrorContains(t, err, "different nodes")

	mistake, err := OpenToStart(fs, random, true, foreign.Identity())
	require.NoError(t, err)
	require.NoError(t, mistake.Close())
	require.True(t, NeedsDisks(fs))

	dir, err := OpenToStart(fs, random, true, disk.Identity())
	require.NoError(t, err)
	old, now := lost.Identity(), dir.Identity()
	require.True(t, now.Returning())
	require.Equal(t, []any{old.NodeID, old.ClusterID, old.Mounts}, []any{now.NodeID, now.Cluster(), now.Mounts})
	require.NotEqual(t, old.RaftID, now.RaftID)
	require.Greater(t, now.Incarnation, old.Incarnation)
}

func TestOpenDisk_EitherIdentityFileRestoresTheOther(t *testing.T) {
	for what, harm := range map[string]func(vfs.FS, string) error{
		"removed": vfs.FS.Remove,
		"emptied": func(fs vfs.FS, name string) error { return files.Replace(fs, name, nil) },
		"damaged": func(fs vfs.FS, name string) error { return files.Replace(fs, name, []byte("disk_id: x")) },
	} {
		dir, disk := nodeWithDisk(t, 1)
		require.NoError(t, disk.FS.MkdirAll("volumes/t3"))
		require.NoError(t, files.Replace(disk.FS, "volumes/t3/1.vol", nil))
		require.NoError(t, disk.RaiseEpoch(model.Epoch{Generation: 1, Term: 7}))
		require.NoError(t, disk.Close())
		for _, name := range []string{diskFile, spareDiskFile, diskFile} {
			require.NoError(t, harm(disk.FS, name))
			again, err := dir.OpenDisk(disk.FS)
			require.NoError(t, err, "%s was %s", name, what)
			require.Equal(t, disk.Identity(), again.Identity())
			require.NoError(t, again.KeepFile(0))
			require.NoError(t, again.Close())
		}
	}
}

func TestExamineDisk_TheSpareAloneIsAnEmptyDirectory(t *testing.T) {
	_, disk := nodeWithDisk(t, 1)
	require.NoError(t, disk.FS.Remove(diskFile))
	content, err := ExamineDisk(disk.FS)
	require.NoError(t, err)
	require.Zero(t, content)
}

func TestDisk_KeepsARaisedFormat(t *testing.T) {
	defer func(f model.Format) { model.ContentFormat = f }(model.ContentFormat)
	model.ContentFormat.Newest++
	dir, disk := nodeWithDisk(t, 1)
	raised := disk.Identity()
	require.Equal(t, model.ContentFormat.Oldest, raised.Format)
	raised.Format = model.ContentFormat.Newest
	require.NoError(t, raised.write(disk.FS))
	require.NoError(t, disk.Close())

	disk, err := dir.OpenDisk(disk.FS)
	require.NoError(t, err)
	require.NoError(t, disk.Prepare())
	for _, name := range []string{diskFile, spareDiskFile} {
		file, err := readDiskFile(disk.FS, name)
		require.NoError(t, err)
		require.Equal(t, raised.Format, file.Format, name)
	}
}
