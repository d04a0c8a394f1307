package vfs

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWriteDirect_AppendsAtAnyOffsetAndIsVisibleToCachedReads(t *testing.T) {
	for name, write := range map[string]func(File, []byte, int64) error{
		"accepted": WriteDirect,
		// No device takes pages of one byte.
		"rejected": func(f File, p []byte, offset int64) error { return f.(dirFile).writeDirect(p, offset, 1) },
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
