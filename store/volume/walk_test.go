package volume

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/vfs"
)

func TestWalk_SeesEveryHeaderFromABoundaryOnAndPassesOverWhatIsNone(t *testing.T) {
	fsys := vfs.NewMemFS(1)
	v := openVolumes(t, fsys)
	w, err := v.Create(model.TierCritical, 1, 1, 10, model.Fragment{})
	require.NoError(t, err)
	recs := records(100, 200_000, 300, 70_000)
	placed := mustAppend(t, w, recs)
	walk := func(from uint64) (offsets []uint64) {
		require.NoError(t, v.Walk(1, from, func(rec Record, at Placed) error {
			assert.Nil(t, rec.Body)
			assert.Equal(t, recs[0].Tenant, rec.Tenant)
			offsets = append(offsets, at.Offset)
			return nil
		}))
		return offsets
	}
	all := []uint64{placed[0].Offset, placed[1].Offset, placed[2].Offset, placed[3].Offset}
	assert.Equal(t, all, walk(0))
	assert.Equal(t, all[2:], walk(placed[2].Offset))
	f, err := fsys.Open(volName(model.TierCritical, 1))
	require.NoError(t, err)
	_, err = f.WriteAt([]byte{0}, int64(placed[1].Offset)) // its magic
	require.NoError(t, err)
	assert.Equal(t, []uint64{all[0], all[2], all[3]}, walk(0))
	assert.Error(t, v.Walk(2, 0, nil))
}
