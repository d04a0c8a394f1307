package vfs

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWriteDirect_AppendsAtAnyOffsetAndIsVisibleToCachedReads(t *testing.T) {
	for name, write := range map[string]func(File, []byte, int64) error{
		"accepted": func(f File, p []byte, offset int64) error { return WriteDirect(f, Pieces{p}, offset) },
		"in pieces": func(f File, p []byte, offset int64) error {
			return WriteDirect(f, slices.Collect(slices.Chunk(p, 3001)), offset)
		},
		"in place": func(f File, p []byte, offset int64) error {
			return WriteDirect(f, Pieces{alignedFor(offset, p)}, offset)
		},
		// No device takes pages of one byte.
		"rejected": func(f File, p []byte, offset int64) error {
			return f.(dirFile).writeDirect(Pieces{p}, offset, 1)
		},
	} {
		file, err := os.Create(filepath.Join(t.TempDir(), "file"))
		require.NoError(t, err)
		f, random := dirFile{File: file, meter: &progressMeter{}}, rand.NewChaCha8([32]byte{})
		var want []byte
		for _, size := range []int{directWriteFrom, 1, directWriteFrom + 4095, 2*directWriteBytes + 77, 100} {
			p := make([]byte, size)
			_, _ = random.Read(p)
			require.NoError(t, write(f, p, int64(len(want))), name)
			want = append(want, p...)
			got, err := os.ReadFile(file.Name())
			require.NoError(t, err)
			require.True(t, bytes.Equal(want, got), "%s: after %d bytes", name, size)
		}
		require.NoError(t, f.Close())
	}
}

// alignedFor returns a copy of p that can be written in place at an offset.
func alignedFor(offset int64, p []byte) []byte {
	skip := int(offset % DirectAlignment)
	return append(NewHugeBuffer(skip + len(p))[:skip], p...)[skip:]
}

func TestWriteDirect_CopiesOnlyContentThatIsNotAligned(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "file"))
	require.NoError(t, err)
	defer file.Close()
	f := dirFile{File: file, meter: &progressMeter{}}
	const offset, size = 777, 3 << 20
	p := alignedFor(offset, make([]byte, size))
	require.NoError(t, WriteDirect(f, Pieces{p}, offset))
	require.Zero(t, f.meter.copied.Load())

	require.NoError(t, WriteDirect(f, Pieces{p}, offset+1))
	want := size - os.Getpagesize()
	if setDirect(int(file.Fd()), true) != nil { // all writes use the page cache
		want = 0
	}
	require.EqualValues(t, want, f.meter.copied.Load())
}
