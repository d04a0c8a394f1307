package localnode

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func published(t *testing.T, dir string) *Node {
	n := &Node{Server: "https://127.0.0.1:1", Advertised: "https://node-1:1", CA: "ca.crt"}
	require.NoError(t, n.Publish(dir))
	return n
}

func TestPublish_OnlyTheNewestTokenIsValid(t *testing.T) {
	dir := t.TempDir()
	old, current := published(t, dir), published(t, dir)
	for token, valid := range map[string]bool{current.Token: true, old.Token: false, "": false} {
		who, err := current.Identify(token, time.Time{})
		require.NoError(t, err)
		require.Equal(t, valid, who != nil)
	}
}

func TestFind_ReturnsANodeOnlyForItsOwnAddress(t *testing.T) {
	dir := t.TempDir()
	n := published(t, dir)
	for server, want := range map[string]*Node{
		"": n, n.Server: n, n.Advertised + "/": n,
		"https://node-2:1": nil, "http://127.0.0.1:1": nil, n.Server + "0": nil, n.Server + ",https://node-2:1": nil,
	} {
		got, err := Find(dir, server)
		require.NoError(t, err)
		require.EqualExportedValues(t, want, got, server)
	}
}

func TestFind_SkipsAnUnsafeFile(t *testing.T) {
	for name, replace := range map[string]func(good, path string) error{
		"a link":   os.Symlink,
		"a pipe":   func(_, path string) error { return syscall.Mkfifo(path, 0o600) },
		"no URL":   func(_, path string) error { return os.WriteFile(path, []byte("server: a"), 0o600) },
		"writable": func(good, path string) error { return errors.Join(os.Rename(good, path), os.Chmod(path, 0o620)) },
	} {
		good, dir := t.TempDir(), t.TempDir()
		published(t, good)
		require.NoError(t, replace(filepath.Join(good, FileName), filepath.Join(dir, FileName)))
		got, err := Find(dir, "")
		require.Nil(t, got, name)
		require.ErrorContains(t, err, "is ignored", name)
	}
}

func TestFind_TheWorkingDirectoryNeedsARunningNode(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir(defaultDir, 0o700))
	n := published(t, defaultDir)
	got, err := Find("", n.Advertised)
	require.NoError(t, err)
	require.EqualExportedValues(t, n, got)

	require.NoError(t, n.locked.Close())
	got, err = Find("", n.Advertised)
	require.Nil(t, got)
	require.ErrorIs(t, err, ErrStopped)
}

func TestFind_ReportsAStoppedNodeByEitherOfItsFiles(t *testing.T) {
	for name, want := range map[string]error{"SECURE": ErrStopped, "tls/node.json": ErrStopped, "node.yaml": nil} {
		dir := t.TempDir()
		require.NoError(t, os.Mkdir(filepath.Join(dir, "tls"), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		_, err := Find(dir, "")
		require.ErrorIs(t, err, want, name)
	}
}

func TestFind_WithoutTLSEveryDirectoryNeedsARunningNode(t *testing.T) {
	dir, n := t.TempDir(), &Node{Server: "http://127.0.0.1:1"}
	require.NoError(t, n.Publish(dir))
	got, err := Find(dir, "")
	require.NoError(t, err)
	require.EqualExportedValues(t, n, got)

	require.NoError(t, n.locked.Close())
	got, err = Find(dir, "")
	require.Nil(t, got)
	require.ErrorIs(t, err, ErrStopped)
}
