package repository

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
)

func (n *node) retainByDefault(dir string) {
	_, err := n.SetVersioning(n.t.Context(), api.VersioningChange{
		Prefix: dir, State: "enabled", DirectoryLock: api.DirectoryLock{
			ObjectLock: true, DefaultRetentionMode: "compliance", DefaultRetentionSeconds: 1e6,
		},
	})
	require.NoError(n.t, err)
}

func TestRestore_LocksFilesOnlyWithADefaultThatWasThereBefore(t *testing.T) {
	g := newRig(t, startNode(t))
	g.node.put(files{"new/a": "a", "live/a": "a"})
	g.node.retainByDefault("/new/")
	g.node.retainByDefault("/live/")
	g.save(nil)

	g.node = startNode(t)
	g.node.retainByDefault("/live/")
	done, err := g.restore(RestoreOptions{Scope: defaultScope})
	require.NoError(t, err)
	assert.Equal(t, []int64{2, 1, 0}, []int64{done.Files, done.Retained, done.Failed}, g.notes)
	for path, locked := range map[string]bool{"/new/a": false, "/live/a": true} {
		info, err := g.node.HeadVersion(t.Context(), path, 0)
		require.NoError(t, err)
		assert.Equal(t, locked, info.Lock != api.Lock{}, path)
	}
}
