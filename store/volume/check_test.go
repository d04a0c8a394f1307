package volume

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/internal/storetest"
	"tiercel/store/vfs"
)

func TestCheckCopy_FindsWhatIsNotAsItWasSealed(t *testing.T) {
	s := newSource(t)
	for _, tc := range []struct {
		name  string
		spoil func(fsys *vfs.MemFS)
		want  string
	}{
		{"nothing", func(*vfs.MemFS) {}, ""},
		{"a bit of a body", func(fsys *vfs.MemFS) {
			storetest.FlipBit(t, fsys, volName(1, 5), int64(s.placed[1].Offset)+900)
		}, "volume 5 is damaged at byte"},
		{"a bit of the header", func(fsys *vfs.MemFS) {
			storetest.FlipBit(t, fsys, volName(1, 5), 3)
		}, "the header of its file is damaged"},
		{"another intact record", func(fsys *vfs.MemFS) {
			other := slices.Clone(s.bytes)
			changeSession(other[DataStart:])
			require.NoError(t, files.Replace(fsys, volName(1, 5), other))
		}, "not those that were sealed"},
		{"the end", func(fsys *vfs.MemFS) { storetest.CutFile(t, fsys, volName(1, 5), 3) }, "the record is cut off"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			fsys := newVolumeFS(t)
			v := openVolumes(t, fsys)
			require.NoError(t, s.settle(v))
			tc.spoil(fsys)
			cause := checkCopy(t, v)
			if tc.want == "" {
				assert.Empty(t, cause)
				return
			}
			assert.Contains(t, cause, tc.want)
			state, _ := v.State(5)
			assert.Equal(t, cause, state.Damage)
			if !strings.Contains(tc.name, "header") {
				state, _ = openVolumes(t, fsys.Crash(storetest.Rand(2), true)).State(5)
				assert.NotEmpty(t, state.Damage, "it is remembered")
			}
		})
	}
}

// checkCopy checks volume 5 in small pieces.
func checkCopy(t *testing.T, v *Store) string {
	t.Helper()
	c, err := v.OpenCheck(5)
	require.NoError(t, err)
	for done := false; !done; {
		_, done, err = c.Step(10_000)
		require.NoError(t, err)
	}
	cause, err := c.Finish(false)
	require.NoError(t, err)
	return cause
}

func TestCheckCopy_DoesNotClearDamageThatWasFoundMeanwhile(t *testing.T) {
	fsys := newVolumeFS(t)
	v := openVolumes(t, fsys)
	require.NoError(t, newSource(t).settle(v))
	earlier, err := v.OpenCheck(5)
	require.NoError(t, err)
	_, done, err := earlier.Step(1 << 30)
	require.NoError(t, err)
	require.True(t, done)
	storetest.FlipBit(t, fsys, volName(1, 5), 3000)
	require.NotEmpty(t, checkCopy(t, v))
	_, err = earlier.Finish(false)
	require.NoError(t, err)
	state, _ := v.State(5)
	assert.NotEmpty(t, state.Damage)
}

func TestCheckCopy_AReplacedCopyIsNotBlamed(t *testing.T) {
	s := newSource(t)
	fsys := newVolumeFS(t)
	v := openVolumes(t, fsys)
	require.NoError(t, s.settle(v))
	storetest.FlipBit(t, fsys, volName(1, 5), 3000)
	c, err := v.OpenCheck(5)
	require.NoError(t, err)
	_, _, err = c.Step(1 << 20)
	require.NoError(t, err)
	require.NoError(t, v.SetAside(5, 7, "test"))
	require.NoError(t, s.settle(v))
	cause, err := c.Finish(false)
	require.NoError(t, err)
	assert.Empty(t, cause)
	state, _ := v.State(5)
	assert.Empty(t, state.Damage)
	assertReadable(t, v, 5, s.recs, s.placed)
}

func TestRead_OfOtherBytesMakesTheCopySuspect(t *testing.T) {
	s := newSource(t)
	fsys := newVolumeFS(t)
	v := openVolumes(t, fsys)
	require.NoError(t, s.settle(v))
	assertReadable(t, v, 5, s.recs, s.placed)
	assert.Empty(t, v.TakeSuspects())
	p := s.placed[0]
	storetest.FlipBit(t, fsys, volName(1, 5), int64(p.Offset+p.RecordBytes)-1)
	_, err := v.ReadBody(5, p.Offset, p.RecordBytes, p.HeaderCRC, 0, p.BodyBytes, nil)
	storetest.AssertCode(t, model.CodeCorrupt, err)
	assert.Equal(t, []model.VolumeID{5}, v.TakeSuspects())
	assert.Empty(t, v.TakeSuspects())
}
