//go:build upgrade

package drill

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// buildOld compiles the commit DRILL_OLD_COMMIT, which has another format, unless DRILL_OLD names a binary of it.
func buildOld(t *testing.T) string {
	if binary := os.Getenv("DRILL_OLD"); binary != "" {
		return binary
	}
	require.NotEmpty(t, os.Getenv("DRILL_OLD_COMMIT"), "run `make drill-upgrade`")
	dir := t.TempDir()
	succeeds(t, exec.Command("sh", "-ec",
		`git -C "$0" archive "$DRILL_OLD_COMMIT" | tar -x -C "$1"; go -C "$1" build -ldflags=-w ./cmd/tiercel`,
		inCheckout(t, "."), dir))
	return filepath.Join(dir, "tiercel")
}

// program is a binary with a cluster of one node.
type program struct {
	*procs.Cluster
	binary, backup, export string
}

func startProgram(t *testing.T, binary string) program {
	dir := t.TempDir()
	c, err := procs.Start(procs.Options{Binary: binary, Dir: dir, Nodes: 1})
	require.NoError(t, err)
	t.Cleanup(c.Kill)
	return program{c, binary, filepath.Join(dir, "backup"), filepath.Join(dir, "export")}
}

func (p program) command(args ...string) *exec.Cmd {
	return exec.Command(p.binary, append(args, "--server", p.Nodes[0].Server())...)
}

func (p program) output(t *testing.T, args ...string) string {
	out, err := p.command(args...).CombinedOutput()
	require.NoError(t, err, "%s: %s", args, out)
	return string(out)
}

func TestUpgrade_FromAnotherFormat(t *testing.T) {
	old, present := startProgram(t, buildOld(t)), startProgram(t, build(t))
	t.Run("the documented commands copy the files", func(t *testing.T) { copyFiles(t, old, present) })
	t.Run("the old program is no peer", func(t *testing.T) { requireNoPeer(t, old, present) })
	t.Run("the old cluster is no peer", func(t *testing.T) { requireNoPeer(t, present, old) })

	for _, p := range []program{old, present} {
		quiet(t, p.Cluster, p.Nodes[0])
		p.output(t, "backup", p.backup)
		require.NoError(t, p.Stop())
		succeeds(t, exec.Command(p.binary, "recover", "--export", p.export, "--data-dir", p.Nodes[0].Dir()))
	}
	oldDir, dir, empty := old.Nodes[0].Dir(), present.Nodes[0].Dir(), t.TempDir()
	requireDirRejected(t, oldDir, formatAdvice, present.binary, present.backup)
	requireDirRejected(t, dir, "VERSION says format", old.binary, old.backup)
	requireRejected(t, empty, formatAdvice, present.binary, "restore", old.backup, "--data-dir", empty)
	requireRejected(t, empty, "format version", old.binary, "restore", present.backup, "--data-dir", empty)
	for flag, file := range map[string]string{"--catalog": old.backup, "--import": old.export} {
		requireRejected(t, dir, formatAdvice, present.binary,
			"recover", flag, file, "--discard-log", "--yes", "--data-dir", dir)
	}
}

// copyFiles runs the script in upgrade.md for two tenants.
func copyFiles(t *testing.T, from, to program) {
	text, err := os.ReadFile(inCheckout(t, "docs/operations/upgrade.md"))
	require.NoError(t, err)
	_, script, _ := strings.Cut(string(text), "```sh\n")
	script, _, _ = strings.Cut(script, "```")

	source := t.TempDir()
	for name, size := range map[string]int{"empty": 0, "ü b%.txt": 100, ".hidden": 5, "large": 40 << 20} {
		require.NoError(t, os.WriteFile(filepath.Join(source, name), random(size), 0o700))
	}
	putFile(t, from.Nodes[0], "/cache/raw", "by HTTP")
	from.output(t, "put", source+"/", "/models/llm")
	from.output(t, "put", source, "/models/llm", "--release", "one", "--tenant", "acme")
	for _, tenant := range []string{"default", "acme"} {
		assert.Contains(t, from.output(t, "quota", "list"), tenant)
		cmd := exec.Command("sh", "-c", script)
		cmd.Dir = t.TempDir()
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(to.binary), "OLD_PROGRAM="+from.binary,
			"OLD="+from.Nodes[0].Server(), "NEW="+to.Nodes[0].Server(), "TENANT="+tenant)
		succeeds(t, cmd)
		list := []string{"ls", "-r", "/", "--tenant", tenant}
		assert.Equal(t, from.output(t, list...), to.output(t, list...))

		want := fingerprint(t, source)[1:] // without the directory itself
		require.NoError(t, os.RemoveAll(source))
		to.output(t, "get", "/models/llm/", source, "--tenant", tenant)
		assert.Equal(t, want, fingerprint(t, source)[1:])
	}
	requireFile(t, to.Nodes[0], "/cache/raw", "by HTTP")
}

// requireNoPeer checks that the caller's program can neither join the called cluster nor link to it.
func requireNoPeer(t *testing.T, caller, called program) {
	out, err := caller.command("link", "add", "other", "--endpoints", called.Nodes[0].Server()).CombinedOutput()
	require.Error(t, err)
	assert.Contains(t, string(out), formatAdvice)
	assert.NotContains(t, called.output(t, "link", "ls", "--output", "json"), "other")

	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer log.Close()
	node := exec.Command(caller.binary, "server", "--data-dir", t.TempDir(), "--join", called.Nodes[0].RPC,
		"--http", "127.0.0.1:0", "--rpc", "127.0.0.1:0", "--s3", "off")
	node.Stderr = log
	require.NoError(t, node.Start())
	assert.True(t, procs.Until(procs.Timeout, func() bool {
		out, _ = os.ReadFile(log.Name())
		return strings.Contains(string(out), formatAdvice)
	}), "%s", &out)
	require.NoError(t, node.Process.Kill())
	_ = node.Wait() // it was killed
	var status api.ClusterStatus
	require.NoError(t, called.Get(called.Nodes[0], "/cluster/status", &status))
	assert.EqualValues(t, 1, status.Workers.Total)
}
