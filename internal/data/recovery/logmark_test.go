package recovery

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/store/datadir"
	"tiercel/store/vfs"
)

func TestRaiseLogMark_TakesTheHighestMarkOfAllDisks(t *testing.T) {
	type marks map[string]uint64 // by path; other paths cannot be opened
	for name, c := range map[string]struct {
		disks marks
		peers []string
		want  uint64
	}{
		"the first disk is ahead":      {marks{"/a": 30, "/b": 25}, nil, 30},
		"all disks are behind":         {marks{"/a": 10, "/b": 15}, nil, 20},
		"the first disk is unreadable": {marks{"/b": 25}, nil, 25},
		"a disk has moved":             {marks{"/named": 25}, nil, 25},
		"the node once had a peer":     {marks{"/a": 30}, []string{"x:1"}, 30},
	} {
		t.Run(name, func(t *testing.T) {
			dir, err := datadir.Open(vfs.NewMemFS(1), entropy(7), false)
			require.NoError(t, err)
			require.NoError(t, dir.UpdateNode(func(n *datadir.NodeFile) {
				n.Peers, n.Mounts = c.peers, []datadir.Mount{{Path: "/a"}, {Path: "/b"}}
			}))
			node := dir.Identity()
			require.NoError(t, dir.MarkLog(node.RaftID, 20))
			open := func(path string) (vfs.FS, error) {
				if c.disks[path] == 0 {
					return nil, errors.New("not mounted")
				}
				fs := vfs.NewMemFS(2)
				require.NoError(t, fs.MkdirAll("volumes"))
				return fs, datadir.LogMark{RaftID: node.RaftID, Index: c.disks[path]}.CopyTo(fs)
			}
			require.NoError(t, RaiseLogMark(dir, open, "/named"))
			assert.Equal(t, c.want, datadir.ReadLogMark(dir.FS, node), "the mark of the data directory")
		})
	}
}
