package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cmd/tiercel/internal/cli"
)

func TestBackup_CommandsReportTheirOutcome(t *testing.T) {
	c, dir := &shell{t: t, environ: []string{"TIERCEL_SERVER=" + startNode(t)}, stdin: "first"}, t.TempDir()
	expect := func(line string, status int, want string) {
		t.Helper()
		args := strings.Fields("backup " + line)
		for i := range args {
			args[i] = strings.Replace(args[i], "~", dir, 1)
		}
		o := c.run(args...)
		assert.Equal(t, status, o.status, "%s: %s", line, o.stderr)
		assert.Contains(t, o.stdout+o.stderr, want, line)
	}
	expect("create", cli.ExitUsage, "--to TARGET is missing")
	expect("create --to ~/t --limit fast", cli.ExitUsage, "--limit")
	expect("create --to ~/t --prefix=", cli.ExitUsage, "--prefix is empty")
	expect("verify --from ~/t --read-data 101%", cli.ExitUsage, "from 0% to 100%")
	expect("prune --from ~/t --keep-within 6m", cli.ExitUsage, "minutes or months")
	expect("prune --from ~/t", cli.ExitUsage, "say what to keep")
	expect("restore --from ~/t --into /e", cli.ExitUsage, "--into needs --prefix")
	expect("verify --from ~/t", cli.ExitFailed, "has no backup")

	c.must("put", "-", "/d/a")
	first := decoded[struct{ ID string }](t, c.must("backup", "create", "--to", dir+"/t", "-o", "json")).ID
	c.stdin = "second"
	c.must("put", "-", "/d/a")
	expect("create --to ~/t --limit 100MB/s", cli.ExitDone, "1 file with 6 B")
	expect("prune --from ~/t --keep-last 1 --dry-run", cli.ExitDone, "would remove "+first)
	expect("ls --from ~/t", cli.ExitDone, first)
	expect("verify --from ~/t --read-data", cli.ExitDone, "no damage in 2 backups")
	expect("restore --from ~/t --prefix /d --at "+first, cli.ExitFailed, "--overwrite")
	expect("restore --from ~/t --prefix /d --into /e --at "+first, cli.ExitDone, "restored 1 file")
	assert.Equal(t, "first", c.must("get", "/e/a", "-"))

	require.NoError(t, os.WriteFile(dir+"/key", []byte(strings.Repeat("k", 32)), 0o600))
	expect("create --to ~/signed --signing-key ~/key", cli.ExitDone, "2 files")
	expect("verify --from ~/signed --signing-key ~/key", cli.ExitDone, "no damage")
	expect("restore --from ~/signed --signing-key=", cli.ExitUsage, "must name a file")
	for _, command := range []string{"ls", "verify", "restore", "extract ~/out", "prune --keep-last 1"} {
		expect(command+" --from ~/t --signing-key ~/key", cli.ExitFailed, "not signed with this key; use")
	}

	c.environ = []string{"TIERCEL_SERVER=127.0.0.1:1"} // the other commands need no cluster
	expect("extract --from ~/t --prefix /d ~/out --at "+first, cli.ExitDone, "extracted 1 file (5 B)")
	expect("extract --from ~/t --prefix /d ~/out", cli.ExitFailed, "a different file exists")
	expect("extract --from ~/t --prefix /d ~/out --overwrite", cli.ExitDone, "extracted 1 file (6 B)")
	assert.FileExists(t, filepath.Join(dir, "out", "a"))
	expect("prune --from ~/t --keep-last 1", cli.ExitDone, "removed "+first)
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "t", "packs")))
	expect("verify --from ~/t", cli.ExitFailed, "are lost")
}

func TestBackup_SaysHowManyOfItsFilesAreCurrent(t *testing.T) {
	c, dir := &shell{t: t, environ: []string{"TIERCEL_SERVER=" + startNode(t)}}, t.TempDir()
	require.NoError(t, os.Mkdir(dir+"/m", 0o700))
	for _, name := range []string{"v1", "v2"} {
		require.NoError(t, os.WriteFile(dir+"/m/weights", []byte(name), 0o600))
		c.must("put", dir+"/m", "/models/m", "--release", name)
	}
	created := c.must("backup", "create", "--to", dir+"/t")
	assert.Contains(t, created, ": 3 files with")
	assert.Contains(t, created, "1 current file, which 'tiercel backup extract' writes, and 2 in releases")
	assert.Contains(t, c.must("backup", "extract", "--from", dir+"/t", dir+"/out"), "extracted 1 file")
}
