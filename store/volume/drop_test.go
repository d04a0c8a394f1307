package volume

import (
	"path"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/internal/storetest"
	"tiercel/store/vfs"
)

func TestDrop_SurvivesACrashAnywhere(t *testing.T) {
	s := newSource(t)
	storetest.CrashSuite{
		Seeds: 8,
		Scenario: func(fsys *vfs.MemFS) any {
			if s.olderCopy(fsys, len(s.bytes), false) != nil {
				return ""
			}
			v, _, err := Open(fsys, Options{})
			if err != nil {
				return "there"
			}
			if v.Drop(5, 3) != nil {
				return "either"
			}
			return "gone"
		},
		Recover: func(fsys *vfs.MemFS) { _, _, _ = Open(fsys, Options{}) },
		Check: func(t *testing.T, fsys *vfs.MemFS, acked any) {
			v := openVolumes(t, fsys)
			state, here := v.State(5)
			assert.Empty(t, state.Damage)
			switch acked {
			case "there":
				assert.True(t, here)
			case "gone":
				assert.False(t, here)
			}
			if here && acked != "" {
				assert.Equal(t, s.end(), state.End)
			}
			require.NoError(t, v.Drop(5, state.ReplicaGen), "again, or for nothing")
			names, err := fsys.List(files.TierDir(1))
			require.NoError(t, err)
			if here || acked == "gone" {
				assert.Empty(t, names)
			}
			s.checkWhole(t, fsys)
		},
	}.Run(t)
}

func TestDrop_TakesOnlyTheCopyThatWasNamed(t *testing.T) {
	fsys := newVolumeFS(t)
	v := openVolumes(t, fsys)
	w, err := v.Create(1, 5, 1, 3, model.Fragment{})
	require.NoError(t, err)
	rec := records(100)
	placed := mustAppend(t, w, rec)
	storetest.AssertCode(t, model.CodeConflict, v.Drop(5, 2), "replica generation 3, not 2")
	storetest.AssertCode(t, model.CodeConflict, v.Drop(5, 4), "it stays")
	storetest.AssertCode(t, model.CodeConflict, v.Drop(5, 3), "takes appends")
	assertReadable(t, v, 5, rec, placed)
	_, err = v.Fence(5)
	require.NoError(t, err)
	fsys.SetCapacity(1) // deletes still work when the disk is full
	require.NoError(t, v.Drop(5, 3))
	_, err = v.ReadBody(5, placed[0].Offset, placed[0].RecordBytes, placed[0].HeaderCRC, 0, 1, nil)
	storetest.AssertCode(t, model.CodeUnavailable, err, "not on this node")
	_, err = w.AppendBatch(rec, true)
	storetest.AssertCode(t, model.CodeVolumeSealed, err)
	require.NoError(t, v.Drop(5, 3), "again")
	assert.Zero(t, v.Bytes())
}

func TestSetAsideCopy_TakesEveryFileOfADamagedVolume(t *testing.T) {
	for _, tc := range []struct {
		name  string
		spoil func(fsys *vfs.MemFS)
	}{
		{"its meta is damaged", func(fsys *vfs.MemFS) { storetest.FlipBit(t, fsys, metaName(1, 5), 20) }},
		{"its meta is gone", func(fsys *vfs.MemFS) { require.NoError(t, fsys.Remove(metaName(1, 5))) }},
		{"its bytes are gone", func(fsys *vfs.MemFS) { require.NoError(t, fsys.Remove(volName(1, 5))) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newSource(t)
			fsys := vfs.NewMemFS(3)
			require.NoError(t, s.olderCopy(fsys, len(s.bytes), false))
			tc.spoil(fsys)
			v := openVolumes(t, fsys)
			state, _ := v.State(5)
			require.True(t, state.Broken)
			require.NoError(t, v.SetAside(5, state.ReplicaGen, "the disk of "+tc.name))
			require.False(t, v.Has(5))
			reason, err := vfs.ReadFile(fsys, path.Join(asideDir(5, 1), "reason.txt"), 1<<10)
			require.NoError(t, err)
			assert.Contains(t, string(reason), tc.name)
			s.checkWhole(t, fsys)
		})
	}
}

func TestDrop_AnErrorOfTheDiskDeletesNothingElseAndIsTriedAgain(t *testing.T) {
	for _, op := range []vfs.FaultOp{vfs.FaultRename, vfs.FaultSyncDir, vfs.FaultRemove} {
		for after := range 3 {
			s := newSource(t)
			mem := vfs.NewMemFS(3)
			require.NoError(t, s.olderCopy(mem, len(s.bytes), false))
			fsys := vfs.NewFaultFS(mem, 1)
			v, _, err := Open(fsys, Options{})
			require.NoError(t, err)
			w, err := v.Create(1, 6, 1, 1, model.Fragment{})
			require.NoError(t, err)
			rec := records(100)
			placed := mustAppend(t, w, rec)
			fsys.Add(vfs.FaultRule{Op: op, Match: "volumes/*", After: after, Times: 1})
			fsys.Add(vfs.FaultRule{Op: op, Match: "volumes/*/*", After: after, Times: 1})
			err = v.Drop(5, 3)
			if fsys.Hits() > 0 {
				storetest.AssertCode(t, model.CodeUnavailable, err)
				assert.True(t, vfs.IsDiskFailure(err))
			}
			fsys.Clear()
			require.NoError(t, v.Drop(5, 3), "%s after %d", op, after)
			assertReadable(t, v, 6, rec, placed)
			names, err := fsys.List(files.TierDir(1))
			require.NoError(t, err)
			assert.Equal(t, []string{"6.meta", "6.vol"}, names)
			s.checkWhole(t, mem)
		}
	}
}
