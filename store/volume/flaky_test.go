package volume

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

func TestOpen_ATransientErrorDamagesNoCopy(t *testing.T) {
	fsys := newVolumeFS(t)
	require.NoError(t, newSource(t).settle(openVolumes(t, fsys)))
	for after := range 4 {
		flaky := vfs.NewFaultFS(fsys, 1, vfs.FaultRule{Match: "5.*", After: after, Times: 2})
		assert.Empty(t, openVolumes(t, flaky).Summary().Damaged)
		assert.Equal(t, 2, flaky.Hits())
	}
}

func TestMissingFiles_FindsAnEmptiedMetaAndRestoresDirectories(t *testing.T) {
	fsys := newVolumeFS(t)
	v := openVolumes(t, fsys)
	require.NoError(t, newSource(t).settle(v))
	require.NoError(t, files.Replace(fsys, metaName(1, 5), nil))
	require.NoError(t, fsys.Remove(files.TmpDir))
	missing, err := v.MissingFiles(1)
	require.NoError(t, err)
	assert.Equal(t, []model.VolumeID{5}, missing)
	_, err = v.RestoreFiles(5)
	require.NoError(t, err)
	assert.Empty(t, openVolumes(t, fsys).Summary().Damaged)
}
