package volume

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/vfs"
)

// racingFS runs a function once, after a file was opened for reading.
type racingFS struct {
	vfs.FS
	afterOpen func()
}

func (r *racingFS) OpenReadOnly(name string) (vfs.File, error) {
	f, err := r.FS.OpenReadOnly(name)
	if race := r.afterOpen; race != nil {
		r.afterOpen = nil
		race()
	}
	return f, err
}

func TestRead_DoesNotKeepADeletedFileOpen(t *testing.T) {
	for name, race := range map[string]func(*testing.T, *Store){
		"dropped": func(t *testing.T, v *Store) {
			_, err := v.Fence(1)
			require.NoError(t, err)
			require.NoError(t, v.Drop(1, 1))
		},
		"restored": func(t *testing.T, v *Store) {
			require.NoError(t, v.fs.Remove(volName(1, 1)))
			_, err := v.RestoreFiles(1)
			require.NoError(t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := &racingFS{FS: newVolumeFS(t)}
			v, recs := openVolumes(t, fsys), records(100)
			w, err := v.Create(1, 1, 1, 1, model.Fragment{})
			require.NoError(t, err)
			placed := mustAppend(t, w, recs)

			fsys.afterOpen = func() { race(t, v) }
			assertReadable(t, v, 1, recs, placed)
			assert.Empty(t, v.handles.byID)
		})
	}
}
