package wal

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/store/vfs"
)

// paddedLog returns a log of 40 entries that ends in padding.
func paddedLog(t *testing.T, fsys vfs.FS) *Log {
	w, _, err := Open(fsys, Options{SegmentBytes: 1 << 16})
	require.NoError(t, err)
	mustLog(t, w, nil, logged(1, 39, 1))
	mustLog(t, w, nil, logged(40, 40, 1))
	require.Greater(t, w.active().padded, w.active().size)
	return w
}

func TestPadding_ThatCannotBeCutOffBeginsNoSegment(t *testing.T) {
	disk := vfs.NewMemFS(1)
	w := paddedLog(t, vfs.NewFaultFS(disk, 1, vfs.FaultRule{Op: vfs.FaultTruncate}))
	w.opt.SegmentBytes = w.Bytes()
	require.Error(t, w.Append(nil, logged(41, 41, 1), true), "padding stays in an old segment")
	w, _, err := Open(disk, Options{})
	require.NoError(t, err)
	assertLog(t, w, logged(1, 40, 1))
}

func TestPadding_DoesNotHideACutFromOutside(t *testing.T) {
	w := paddedLog(t, vfs.NewMemFS(1))
	require.NoError(t, w.active().file.Truncate(segmentHeader))
	require.Error(t, w.Close(), "zeros replace durable entries")
}

func TestPadding_ThatFillsTheDiskIsHarmless(t *testing.T) {
	disk := vfs.NewFaultFS(vfs.NewMemFS(1), 1)
	w, _, err := Open(disk, Options{SegmentBytes: 1 << 16})
	require.NoError(t, err)
	mustLog(t, w, nil, logged(1, 39, 1))
	disk.Add(vfs.FaultRule{Op: vfs.FaultWrite, After: 1, Times: 1, NoSpace: true})
	mustLog(t, w, nil, logged(40, 40, 1))
	size, err := w.active().file.Size()
	require.NoError(t, err)
	require.Greater(t, size, w.Bytes(), "a part of the padding is written")
	w.opt.SegmentBytes = w.Bytes()
	mustLog(t, w, nil, logged(41, 41, 1))
	w, _, err = Open(disk, Options{})
	require.NoError(t, err)
	assertLog(t, w, logged(1, 41, 1))
}

func TestPadding_IsNotConfusedWithATornAppend(t *testing.T) {
	for _, torn := range [][]byte{{0, 1}, bytes.Repeat([]byte{1}, maxPadding+1)} {
		disk := vfs.NewMemFS(1)
		a := paddedLog(t, disk).active()
		_, err := a.file.WriteAt(torn, a.size)
		require.NoError(t, err)
		_, rec, err := Open(disk, Options{})
		require.NoError(t, err)
		require.EqualValues(t, 40, rec.Last)
		require.NotZero(t, rec.Torn)
	}
}

func TestPadding_OfALargeSegmentIsBounded(t *testing.T) {
	w := paddedLog(t, vfs.NewMemFS(1))
	w.opt.SegmentBytes = 8 * maxPadding
	mustLog(t, w, nil, []Entry{{Index: 41, Term: 1, Data: make([]byte, 2*maxPadding)}})
	mustLog(t, w, nil, logged(42, 42, 1))
	require.Equal(t, w.Bytes()+maxPadding, w.active().padded)
}
