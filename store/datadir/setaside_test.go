package datadir

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/store/internal/files"
	"tiercel/store/internal/storetest"
	"tiercel/store/vfs"
)

// superseded is the data directory of a node whose cluster was taken over without it.
func superseded(fsys vfs.FS) (NodeFile, error) {
	d, err := openDataDir(fsys)
	if err != nil {
		return NodeFile{}, err
	}
	for _, name := range slices.Concat(superseding, keptVolumes) {
		if err := files.Replace(fsys, name, []byte("content of "+name)); err != nil {
			return NodeFile{}, err
		}
	}
	if err := d.UpdateNode(func(n *NodeFile) {
		n.Generation = 6
		n.Supersede(7, ForkOfTakeover+"1")
		n.Peers = []string{"127.0.0.1:1"}
	}); err != nil {
		return NodeFile{}, err
	}
	return d.Identity(), d.Close()
}

var (
	superseding = []string{"log/1.wal", "snapshots/9.snap"}
	keptVolumes = []string{"volumes/t1/4.vol", "volumes/t1/4.meta", "volumes/t3/5.vol"}
)

func requireVolumesInPlace(t *testing.T, fsys vfs.FS) {
	t.Helper()
	for _, name := range keptVolumes {
		data, err := vfs.ReadFile(fsys, name, 1<<10)
		require.NoError(t, err)
		require.Equal(t, "content of "+name, string(data))
	}
}

func (n NodeFile) asideDir() string { return fmt.Sprintf("quarantine/superseded-7-%016x", n.RaftID) }

func TestSetAside_KeepsEverythingAndMakesANewNode(t *testing.T) {
	storetest.OnEachBackend(t, func(t *testing.T, fsys vfs.FS) {
		old, err := superseded(fsys)
		require.NoError(t, err)
		same, err := openDataDir(fsys)
		require.NoError(t, err)
		assert.Equal(t, old.NodeID, same.node.NodeID, "without --join nothing is touched")
		require.NoError(t, same.Close())

		d, err := Open(fsys, strings.NewReader(someRandom[30:]), true)
		require.NoError(t, err)
		assert.NotEqual(t, old.NodeID, d.node.NodeID)
		assert.NotEqual(t, old.RaftID, d.node.RaftID, "it may not vote as who it was")
		assert.True(t, d.node.Joined)
		assert.Empty(t, d.node.ClusterID)
		assert.Equal(t, old.Peers, d.node.Peers)
		assert.Equal(t, old.NodeID, d.node.Predecessor)
		assert.True(t, d.node.EndsPredecessor)
		assert.Equal(t, old.ClusterID, d.node.Cluster(), "its volumes must not reach another cluster")
		requireVolumesInPlace(t, fsys)
		for _, name := range superseding {
			data, err := vfs.ReadFile(fsys, path.Join(old.asideDir(), name), 1<<10)
			require.NoError(t, err)
			assert.Equal(t, "content of "+name, string(data))
			_, err = fsys.Stat(name)
			assert.Error(t, err)
		}
		data, err := vfs.ReadFile(fsys, old.asideDir()+"/node.yaml", 1<<10)
		require.NoError(t, err)
		was, err := decodeNodeFile(data)
		require.NoError(t, err)
		assert.Equal(t, old.NodeID, was.NodeID)
		aside := d.SetAside()
		require.NotNil(t, aside)
		assert.Equal(t, Aside{Dir: old.asideDir(), Node: old.NodeID, Superseded: 7}, *aside)
		require.NoError(t, d.Close())
		again, err := OpenToStart(fsys, strings.NewReader(someRandom), true)
		require.NoError(t, err)
		assert.Equal(t, d.node.NodeID, again.node.NodeID, "it keeps the new id until it is admitted")
		assert.Nil(t, again.SetAside(), "it is told once")
		require.NoError(t, again.Close())
	})
}

func TestSetAside_SurvivesACrashAnywhere(t *testing.T) {
	ready := vfs.NewMemFS(1)
	old, err := superseded(ready)
	require.NoError(t, err)
	joins := func(fsys *vfs.MemFS) (*Dir, error) {
		return Open(fsys, strings.NewReader(someRandom[30:]), true)
	}
	storetest.CrashSuite{
		Seeds: 12,
		Scenario: func(fsys *vfs.MemFS) any {
			if _, err := superseded(fsys); err != nil {
				return false
			}
			d, err := joins(fsys)
			if err == nil {
				_ = d.Close()
			}
			return true
		},
		Recover: func(fsys *vfs.MemFS) { _, _ = joins(fsys) },
		Check: func(t *testing.T, fsys *vfs.MemFS, began any) {
			d, err := joins(fsys)
			require.NoError(t, err)
			if !began.(bool) {
				return // it stopped before anything had to be quarantined
			}
			require.Empty(t, d.node.ClusterID)
			requireVolumesInPlace(t, fsys)
			for _, name := range superseding {
				here, herr := vfs.ReadFile(fsys, name, 1<<10)
				aside, aerr := vfs.ReadFile(fsys, path.Join(old.asideDir(), name), 1<<10)
				require.True(t, herr == nil || aerr == nil, "%s is nowhere", name)
				require.Equal(t, "content of "+name, string(here)+string(aside))
				require.Error(t, herr, "a new node begins without %s", name)
			}
		},
	}.Run(t)
}

func TestSetLogAside_MovesLogAndSnapshotsEachTimeToAPlaceOfItsOwn(t *testing.T) {
	fsys := vfs.NewMemFS(1)
	dir, err := Open(fsys, bytes.NewReader(bytes.Repeat([]byte{7}, 256)), false)
	require.NoError(t, err)
	target, err := dir.SetLogAside("recovered-2", "a test")
	require.NoError(t, err)
	assert.Empty(t, target, "there is nothing to move")
	for n, want := range []string{"quarantine/recovered-2", "quarantine/recovered-2.2"} {
		for _, name := range []string{"log/0001.wal", "snapshots/1.snap"} {
			f, err := fsys.Create(name)
			require.NoError(t, err)
			_, err = f.WriteAt([]byte{byte(n)}, 0)
			require.NoError(t, err)
			require.NoError(t, f.Sync())
			require.NoError(t, f.Close())
		}
		target, err := dir.SetLogAside("recovered-2", "a test")
		require.NoError(t, err)
		assert.Equal(t, want, target)
		for _, name := range []string{"/log/0001.wal", "/snapshots/1.snap"} {
			content, err := vfs.ReadFile(fsys, want+name, 10)
			require.NoError(t, err)
			assert.Equal(t, []byte{byte(n)}, content, "what the first left is not touched by the second")
		}
		for _, name := range []string{"/node.yaml", "/reason.txt"} {
			_, err := fsys.Stat(want + name)
			assert.NoError(t, err)
		}
	}
}
