package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/store/vfs"
)

func TestRecover_ADirectoryThatIsNoneIsSaidForTheCommandThatWasCalled(t *testing.T) {
	nothing := filepath.Join(t.TempDir(), "nothing")
	for line, subcommand := range map[string]string{
		"recover": "recover", "recover --yes": "recover", "recover --worker --yes": "recover",
		"recover --export x": "recover", "takeover": "take over",
	} {
		o := (&shell{t: t}).run(append(strings.Fields(line), "--data-dir", nothing)...)
		assert.Equal(t, cli.ExitFailed, o.status, line)
		assert.Contains(t, o.stderr, nothing+" is not the data directory of a node", line)
		assert.Equal(t, subcommand == "take over", strings.Contains(strings.ToLower(o.stderr), "take over") ||
			strings.Contains(o.stderr, "takeover"), "%s: %s", line, o.stderr)
		assert.Equal(t, subcommand == "recover", strings.Contains(o.stderr, "recover"), "%s: %s", line, o.stderr)
		assert.NoDirExists(t, nothing, "a question makes no directory")
		assert.Empty(t, o.stdout, line)
	}
}

func TestRecover_FlagsThatWouldBeIgnoredAreRefused(t *testing.T) {
	dir := t.TempDir()
	target := filepath.Join(dir, "x")
	for line, says := range map[string]string{
		"--export X --yes --import q":       "cannot be used with --yes, --worker, --import or --catalog",
		"--export X --yes":                  "cannot be used with --yes",
		"--export X --import q":             "cannot be used with --yes",
		"--export X --worker":               "cannot be used with --yes",
		"--export X --catalog c":            "cannot be used with --yes",
		"--worker --catalog c --yes":        "--worker needs no --catalog and no --import",
		"--worker --import q --yes":         "--worker needs no --catalog and no --import",
		"--data-dir D --data-dir D --yes":   "is given twice",
		"--data-dir D --data-dir D/. --yes": "is given twice",
	} {
		args := strings.Fields(strings.NewReplacer("X", target, "D", dir).Replace(line))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "node.yaml"), nil, 0o600))
		o := (&shell{t: t}).run(append([]string{"recover"}, args...)...)
		assert.Equal(t, cli.ExitUsage, o.status, "%s: %s", line, o.stderr)
		assert.Contains(t, o.stderr, says, line)
		assert.NoFileExists(t, target, line)
	}
}

func TestRecover_AnExportOfNothingSaysSoAndLeavesNoFile(t *testing.T) {
	dir, out := t.TempDir(), t.TempDir()
	fs, err := vfs.NewDirFS(dir)
	require.NoError(t, err)
	data, err := actors.OpenData(fs, rand.Reader, true) // a node that never had anything
	require.NoError(t, err)
	require.NoError(t, data.Close())
	o := (&shell{t: t}).run("recover", "--data-dir", dir, "--export", filepath.Join(out, "d.pieces"))
	assert.Equal(t, cli.ExitFailed, o.status)
	assert.Contains(t, o.stderr, "no piece of a checkpoint or journal in these directories, so nothing was written")
	left, err := os.ReadDir(out)
	require.NoError(t, err)
	assert.Empty(t, left, "no empty file, which would look like one with pieces")
}

func TestOfflineCommands_TakeTheDataDirectoryFromAConfigFile(t *testing.T) {
	dir := t.TempDir()
	data, file := filepath.Join(dir, "data"), filepath.Join(dir, "node.yaml")
	c := &shell{t: t}
	for _, command := range []string{"recover", "takeover", "fsck"} {
		require.NoError(t, os.WriteFile(file, []byte("rack: a\ndata-dir: "+data+"\n"), 0o600))
		o := c.run(command, "--config", file)
		assert.Equal(t, c.run(command, "--data-dir", data), o, command)
		assert.Contains(t, o.stderr, data, command)

		o = c.run(command, "--config", file, "--data-dir", data)
		assert.Equal(t, cli.ExitUsage, o.status, command)
		assert.Contains(t, o.stderr, "cannot be used together", command)

		require.NoError(t, os.WriteFile(file, []byte("rack: a\n"), 0o600))
		o = c.run(command, "--config", file)
		assert.Equal(t, cli.ExitUsage, o.status, command)
		assert.Contains(t, o.stderr, "data-dir ("+file+"): must name a directory", command)
	}
}

func TestFsck_AfterAnInterruptItClaimsNothingAboutTheFiles(t *testing.T) {
	dir := t.TempDir()
	fs, err := vfs.NewDirFS(dir)
	require.NoError(t, err)
	data, err := actors.OpenData(fs, rand.Reader, true)
	require.NoError(t, err)
	require.NoError(t, data.Close())
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	var stdout bytes.Buffer
	a := &cli.App{Stdout: &stdout, Stderr: io.Discard}
	assert.Equal(t, cli.ExitFailed, a.Run(ctx, rootCommand(), []string{"fsck", "--data-dir", dir}))
	assert.Contains(t, stdout.String(), "incomplete: interrupted")
	assert.NotContains(t, stdout.String(), "files")
}
