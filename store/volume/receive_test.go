package volume

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/internal/storetest"
	"tiercel/store/vfs"
)

func TestReceive_SurvivesACrashAnywhere(t *testing.T) {
	s := newSource(t)
	storetest.CrashSuite{
		Seeds: 8,
		Scenario: func(fsys *vfs.MemFS) any {
			if fsys.MkdirAll(files.TmpDir) != nil {
				return nil
			}
			if v, _, err := Open(fsys, Options{}); err == nil {
				_ = s.settle(v)
			}
			return nil
		},
		Recover: func(fsys *vfs.MemFS) { _, _, _ = Open(fsys, Options{}) },
		Check:   func(t *testing.T, fsys *vfs.MemFS, _ any) { s.checkWhole(t, fsys) },
	}.Run(t)
}

func TestAdopt_SurvivesACrashAnywhere(t *testing.T) {
	s := newSource(t)
	adopted := func(fsys *vfs.MemFS) any {
		if s.olderCopy(fsys, 40_000, false) != nil {
			return false
		}
		v, _, err := Open(fsys, Options{})
		if err != nil || v.Adopt(5, 2, 7) != nil {
			return false
		}
		_ = s.settle(v)
		return true
	}
	storetest.CrashSuite{
		Seeds: 8, Scenario: adopted,
		Recover: func(fsys *vfs.MemFS) { _, _, _ = Open(fsys, Options{}) },
		Check: func(t *testing.T, fsys *vfs.MemFS, a any) {
			if a.(bool) { // a delayed delete names the old one
				storetest.AssertCode(t, model.CodeConflict, openVolumes(t, fsys).Drop(5, 3), "replica generation 7")
			}
			s.checkWhole(t, fsys)
		},
	}.Run(t)
}

func TestReceive_AHalfReceivedCopyIsBehindAndNotCorrupt(t *testing.T) {
	s := newSource(t)
	fsys := vfs.NewMemFS(3)
	require.NoError(t, s.olderCopy(fsys, 40_000, false))
	v := openVolumes(t, fsys)
	state, _ := v.State(5)
	assert.True(t, state.Partial && state.Fenced && !state.Sealed)
	assert.Equal(t, s.placed[3].Offset, state.End, "after a restart it resumes after its last intact record")
	last := s.placed[len(s.placed)-1]
	_, err := v.ReadBody(5, last.Offset, last.RecordBytes, last.HeaderCRC, 0, 1, nil)
	storetest.AssertCode(t, model.CodeUnavailable, err, "behind")
	assertReadable(t, v, 5, s.recs[:3], s.placed[:3])
	_, err = v.Reopen(5, 2, 8, DataStart)
	storetest.AssertCode(t, model.CodeConflict, err)
	_, err = v.Fence(5)
	require.NoError(t, err)
	_, err = v.Seal(5, DataStart)
	storetest.AssertCode(t, model.CodeConflict, err, "being received")
}

func TestSettle_TakesNothingForWholeThatIsNot(t *testing.T) {
	s := newSource(t)
	boundary := s.placed[4].Offset
	fsys := vfs.NewMemFS(3)
	require.NoError(t, s.olderCopy(fsys, int(boundary), false))
	v := openVolumes(t, fsys)
	_, err := v.Trim(5, s.end())
	require.NoError(t, err)
	_, err = v.Settle(5, s.end(), nil)
	storetest.AssertCode(t, model.CodeConflict, err, "cannot be sealed")
	_, err = v.Settle(5, boundary, s.digest)
	storetest.AssertCode(t, model.CodeCorrupt, err, "other bytes")
	_, err = v.Settle(5, boundary-1, nil)
	storetest.AssertCode(t, model.CodeCorrupt, err, "the record is cut off")
	state, _ := v.State(5)
	assert.False(t, state.Sealed)
	require.NoError(t, s.settle(v))
}

func TestSeal_ReadsTheBytesThatHaveReplacedThoseOfTheWriter(t *testing.T) {
	fsys := newVolumeFS(t)
	v := openVolumes(t, fsys)
	w, err := v.Create(1, 5, 1, 1, model.Fragment{})
	require.NoError(t, err)
	mustAppend(t, w, records(5000))
	end, err := v.Fence(5)
	require.NoError(t, err)
	other := []byte(storetest.Content(t, fsys, volName(1, 5))[DataStart:end])
	changeSession(other)
	_, err = v.Trim(5, DataStart)
	require.NoError(t, err)
	require.NoError(t, v.Fill(5, DataStart, other))

	digest, err := v.Seal(5, end)
	require.NoError(t, err)
	_, err = v.Settle(5, end, digest)
	assert.NoError(t, err, "the seal has the digest of the trimmed bytes")
}
