package main

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestKeyring_NoEditLosesAVersion(t *testing.T) {
	c, file := newShell(t), filepath.Join(t.TempDir(), "keyring")
	c.must("keyring", "create", file, "--name", "lab", "--tenants", "acme")
	first, err := os.ReadFile(file)
	require.NoError(t, err)
	assert.Contains(t, c.run("keyring", "create", file).stderr, "already has the key default")
	assert.Contains(t, c.run("keyring", "rotate", file+"2").stderr, "there is no keyring")
	assert.Contains(t, c.run("server", "--check", "--keyring", file, "--data-dir", filepath.Dir(file)).stderr,
		" is in the data directory")
	var edits sync.WaitGroup
	for range 4 {
		other := newShell(t)
		edits.Go(func() { other.must("keyring", "rotate", file, "--name", "lab") })
	}
	edits.Wait()
	assert.Regexp(t, `lab +5 +\w{16} +acme\n$`, c.must("keyring", "ls", file))
	last, err := os.ReadFile(file)
	require.NoError(t, err)
	assert.True(t, strings.HasPrefix(string(last), string(first)))
	info, err := os.Stat(file)
	require.NoError(t, err)
	assert.EqualValues(t, 0o600, info.Mode())

	require.NoError(t, os.Chmod(file, 0o640))
	c.must("keyring", "rotate", file)
	info, err = os.Stat(file)
	require.NoError(t, err)
	assert.EqualValues(t, 0o640, info.Mode(), "the node's group must still be able to read it")
}
