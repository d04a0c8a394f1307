package tidy

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// runCI runs a command in a copy of the CI scripts. stubs has the shell code of programs that replace the real ones.
func runCI(t *testing.T, stubs map[string]string, command string) (string, error) {
	dir := t.TempDir()
	for name, code := range stubs {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+code), 0o755))
	}
	cmd := exec.Command("bash", "-ec", `mkdir "$0/.ci"; cp .ci/{run,soak,quick,stage.sh,missing} "$0/.ci"
		cp Makefile "$0"; cd "$0"; echo true >.ci/tools; chmod +x .ci/tools; `+command, dir)
	cmd.Dir, cmd.Env = "../..", []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestCI_AFailedTargetFailsTheRun(t *testing.T) {
	for target, command := range map[string]string{
		"build": ".ci/run", "seeds": ".ci/run", "lint": ".ci/soak lint ml", "ml": ".ci/soak ml race",
	} {
		stubs := map[string]string{"go": "", "python3": "", "make": `case "$*" in *` + target + `) exit 1; esac`}
		out, err := runCI(t, stubs, command)
		require.Error(t, err, out)
		assert.Regexp(t, target+" +FAILED", out)
	}
}

func TestCI_TheCallersVariablesDoNotNarrowTheChecks(t *testing.T) {
	stubs := map[string]string{"go": "", "python3": "", "make": `test -z "$TIERCEL_KNOBS$DRILL_ROUNDS"`}
	for _, command := range []string{".ci/run", ".ci/soak planted"} {
		out, err := runCI(t, stubs, "TIERCEL_KNOBS=none DRILL_ROUNDS=0 "+command)
		assert.NoError(t, err, out)
	}
}

func TestCI_UsesDebiansPythonIfAnotherLacksBoto3(t *testing.T) {
	stubs := map[string]string{"go": "", "python3": "exit 1", "make": `readlink "${PATH%%:*}/python3"`}
	out, err := runCI(t, stubs, ".ci/run")
	require.NoError(t, err, out)
	assert.Contains(t, out, "/usr/bin/python3")
}

func TestCI_AMissingGofmtFails(t *testing.T) {
	out, err := runCI(t, map[string]string{"go": ""}, `make=$(command -v make); CI=true PATH=$PWD "$make" format`)
	require.Error(t, err, out)
	assert.Contains(t, out, "needs gofmt")
}
