package vfs

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestDirFS_ReadsStayDirectUntilTheFileSystemRejectsOne(t *testing.T) {
	d, err := NewDirFS(t.TempDir())
	require.NoError(t, err)
	name := filepath.Join(d.root, "file")
	require.NoError(t, os.WriteFile(name, []byte("content"), fileMode))
	f, err := d.OpenDirect("file")
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Close()) }()
	read := func(f File) {
		p := make([]byte, 10)
		n, err := f.ReadAt(p, 3)
		require.Equal(t, io.EOF, err)
		require.Equal(t, "tent", string(p[:n]))
	}
	read(f)

	probe, err := os.OpenFile(name, os.O_RDONLY|unix.O_DIRECT, 0)
	if err != nil {
		return // this file system has no direct I/O, so the read has tested the fallback
	}
	require.NoError(t, probe.Close())
	direct := f.(directFile)
	flags, err := unix.FcntlInt(direct.Fd(), unix.F_GETFL, 0)
	require.NoError(t, err)
	require.NotZero(t, flags&unix.O_DIRECT)

	direct.alignment = 1 // less than the device needs
	read(direct)
}
