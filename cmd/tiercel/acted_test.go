package main

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/store/vfs"
)

func stoppedNode(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	fs, err := vfs.NewDirFS(dir)
	require.NoError(t, err)
	data, err := actors.OpenData(fs, rand.Reader, true)
	require.NoError(t, err)
	require.NoError(t, data.Close())
	return dir
}

func TestActed_WhatIsDoneToADirectoryIsInItsAuditLogAndAPlanIsNot(t *testing.T) {
	c := newShell(t)
	dir := stoppedNode(t)
	c.must("recover", "--worker", "--data-dir", dir)
	assert.NoDirExists(t, filepath.Join(dir, "audit"), "a plan changes nothing")
	c.must("recover", "--worker", "--data-dir", dir, "--yes")
	assert.Regexp(t, `done +recover --worker  \(made a worker, under a new Raft id\)`,
		c.must("audit", "--data-dir", dir, "--action", "recover"))

	unwritable := stoppedNode(t)
	require.NoError(t, os.WriteFile(filepath.Join(unwritable, "audit"), nil, 0o600))
	o := c.run("recover", "--worker", "--data-dir", unwritable, "--yes")
	assert.Equal(t, cli.ExitDone, o.status, "it is done: %s", o.stderr)
	assert.Contains(t, o.stderr, "warning: recover --worker changed "+unwritable+", but could not write its audit log")
}
