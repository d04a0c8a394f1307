package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCommandsThatReadFiles_WorkWhileTheLocalSecureNodeIsStopped(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "SECURE"), nil, 0o600))
	stopped := &shell{t: t, environ: []string{"TIERCEL_DATA_DIR=" + dir}}
	withoutNode := &shell{t: t, environ: []string{"TIERCEL_DATA_DIR=" + t.TempDir()}}
	files := t.TempDir()
	keyring := filepath.Join(t.TempDir(), "keyring.yaml")
	withoutNode.must("security", "keyring", "create", keyring)

	for _, args := range [][]string{
		{"security", "audit", "--data-dir", files},
		{"security", "audit", filepath.Join(files, "missing")},
		{"security", "keyring", "ls", keyring},
		{"backup", "ls", "--from", files},
	} {
		assert.Equal(t, withoutNode.run(args...), stopped.run(args...), "%v", args)
	}
	for _, args := range [][]string{{"security", "audit"}, {"security", "keyring", "ls"}, {"backup", "ls"}} {
		assert.Contains(t, stopped.run(args...).stderr, "is not running; start it", "%v", args)
	}
}
