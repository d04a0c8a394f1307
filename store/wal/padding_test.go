package wal

import (
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/store/internal/storetest"
	"tiercel/store/vfs"
)

func TestPadding_KeepsTheFileSizeStillAndIsNoDamage(t *testing.T) {
	fsys, opt := vfs.NewMemFS(1), Options{SegmentBytes: 1 << 20}
	w, _, err := Open(fsys, opt)
	require.NoError(t, err)
	size := func() int64 {
		info, err := fsys.Stat(w.active().path())
		require.NoError(t, err)
		return info.Size
	}
	sizes := map[int64]bool{}
	for i := uint64(1); i <= 1000; i++ {
		require.NoError(t, w.Append(nil, logged(i, i, 1), true))
		sizes[size()] = true
	}
	require.Less(t, len(sizes), 100, "most syncs must write no metadata")

	_, rec, err := Open(fsys, Options{ReadOnly: true})
	require.NoError(t, err)
	require.Equal(t, &Recovery{First: 1, Last: 1000}, rec)
	require.NoError(t, w.Close())
	require.Equal(t, w.Bytes(), size())

	f, err := fsys.Open(w.active().path())
	require.NoError(t, err)
	last := w.index.spans[len(w.index.spans)-1]
	_, err = f.WriteAt(make([]byte, last.bytes), last.offset)
	require.NoError(t, err)
	_, rec, err = Open(fsys, Options{ReadOnly: true})
	require.NoError(t, err)
	require.EqualValues(t, last.bytes, rec.Torn, "a zeroed frame is no padding")
}

func TestPadding_SurvivesACrashAnywhere(t *testing.T) {
	scenario := func(fsys *vfs.MemFS) any {
		w, _, err := Open(fsys, Options{SegmentBytes: 1500})
		r := &walRun{w: w, may: []walModel{{}}, dead: err != nil}
		for i := uint64(1); i <= 40; i++ {
			r.append(nil, logged(i, i, 1), i%3 != 0)
		}
		return r
	}
	storetest.CrashSuite{
		Seeds: 4, Scenario: scenario, Check: checkWAL,
		Recover: func(fsys *vfs.MemFS) { _, _, _ = Open(fsys, Options{}) },
	}.Run(t)
}

func TestPadding_DoesNotHideThatAnOlderCopyWasPutBack(t *testing.T) {
	w, _, err := Open(vfs.NewMemFS(1), Options{SegmentBytes: 1 << 20})
	require.NoError(t, err)
	require.NoError(t, w.Append(nil, logged(1, 500, 1), true))
	require.NoError(t, w.Append(nil, logged(501, 501, 1), true))
	file, older := w.active().file, make([]byte, w.active().padded)
	require.NoError(t, vfs.ReadFull(file, older, 0))
	require.NoError(t, w.Append(nil, logged(502, 502, 1), true))
	_, err = file.WriteAt(older, 0)
	require.NoError(t, err)
	require.ErrorContains(t, w.Append(nil, logged(503, 503, 1), true), "older copy")
}
