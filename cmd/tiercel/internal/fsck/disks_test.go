package fsck

import (
	"fmt"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// addDisk gives the node a disk with one file, and returns the name of its volume.
func (r *rig) addDisk(path string, number int) (*vfs.MemFS, string) {
	fsys, id := vfs.NewMemFS(1), fmt.Sprintf("%s.%08x", r.dir.Identity().NodeID, number)
	disk, err := r.dir.FormatDisk(fsys, id)
	require.NoError(r.t, err)
	defer disk.Close()
	require.NoError(r.t, r.dir.UpdateNode(func(n *datadir.NodeFile) {
		n.Mounts = append(n.Mounts, datadir.Mount{Path: path})
		n.Disks = append(n.Disks, datadir.KnownDisk{ID: id, Path: path})
	}))
	volumes, _, err := volume.Open(fsys, volume.Options{})
	require.NoError(r.t, err)
	defer volumes.Close()
	v := r.do(&messages.Command{Kind: &messages.Command_CreateVolume{
		CreateVolume: &messages.CreateVolume{Tier: 1, Members: []string{id}, Decision: "only one"},
	}}).Id
	r.writers[v], err = volumes.Create(1, model.VolumeID(v), 1, v, model.Fragment{})
	require.NoError(r.t, err)
	r.putInto(v, "default", path+"/file", 1, "content")
	return fsys, "volumes/t1/" + model.VolumeID(v).String() + ".vol"
}

func TestCheck_CoversAllDisksOfTheNode(t *testing.T) {
	r := newRig(t)
	a, _ := r.addDisk("/a", 1)
	b, name := r.addDisk("/b", 2)
	r.stop(true)
	type mounts = map[string]vfs.FS
	check := func(at mounts, named ...string) *Report {
		open := func(path string) (vfs.FS, error) {
			if at[path] == nil {
				return nil, fs.ErrNotExist
			}
			return at[path], nil
		}
		before := contents(t, b)
		report, err := checkFS(t.Context(), r.fs, Options{Jobs: 1, Watch: silent{}, Disks: named, OpenDisk: open})
		require.NoError(t, err)
		assert.Equal(t, before, contents(t, b))
		return report
	}
	swapped := check(mounts{"/a": b, "/b": a})
	assert.Empty(t, swapped.Problems)
	assert.EqualValues(t, 2*len("content"), swapped.CheckedBytes)
	assert.Equal(t, "1 disk", check(mounts{"/a": a, "/c": b}).Counts())
	assert.Equal(t, "1 disk", check(mounts{"/a": a, "/b": a.Copy()}).Counts())
	assert.Empty(t, check(mounts{"/a": a, "/c": b}, "/c").Problems)

	flip(t, b, name, "content")
	damaged := check(mounts{"/a": a, "/b": b})
	assert.EqualValues(t, 1, damaged.DamagedFiles)
	assert.Contains(t, fmt.Sprint(damaged.Problems), " on /b: ")
}
