//go:build upgrade

package drill

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// inCheckout returns the absolute path of a file of the repository.
func inCheckout(t *testing.T, name string) string {
	path, err := filepath.Abs("../../" + name)
	require.NoError(t, err)
	return path
}

// buildNext compiles this program with a synthetic next cluster version. The checkout is not changed.
func buildNext(t *testing.T) string {
	dir, name := t.TempDir(), inCheckout(t, "cluster/upgrade/fit.go")
	source, err := os.ReadFile(name)
	require.NoError(t, err)
	edited := strings.NewReplacer(
		"const Newest = ", "const Newest = 1 + ",
		"var Added Additions", `var Added = Additions{{Name: "tiercel.v1.Command.set_file_limit", Since: Newest}}`,
	).Replace(string(source))
	fit, overlay, binary := filepath.Join(dir, "fit.go"), filepath.Join(dir, "overlay"), filepath.Join(dir, "tiercel")
	require.NoError(t, os.WriteFile(fit, []byte(edited), 0o600))
	require.NoError(t, os.WriteFile(overlay, fmt.Appendf(nil, `{"Replace":{%q:%q}}`, name, fit), 0o600))
	succeeds(t, exec.Command("go", "build", "-overlay", overlay, "-ldflags=-w", "-o", binary, "tiercel/cmd/tiercel"))
	return binary
}

// upgradeProgress is what the status says about the upgrade.
type upgradeProgress struct {
	Version  uint32 `json:"cluster_version"`
	State    string
	Warnings []api.Warning
}

var anyVersion = http.Header{"If-Match": {"*"}}

func TestUpgrade_NodeByNodeUnderLoadAndNoWayBack(t *testing.T) {
	older, newer := build(t), buildNext(t)
	c, err := procs.Start(procs.Options{
		Binary: older, Dir: t.TempDir(), Nodes: 3,
		Args: []string{"--heartbeat-interval", "500ms", "--log-level", "info"},
	})
	require.NoError(t, err)
	t.Cleanup(c.Kill)
	load := procs.StartLoad(c, 6, nextSeed(t))
	load.For(2 * time.Second)
	var now upgradeProgress
	require.NoError(t, c.Soon(c.Nodes[0], "/cluster/status", &now))
	first := now.Version
	for i, n := range c.Nodes {
		require.NoError(t, n.Stop(procs.Timeout))
		n.Binary = newer
		require.NoError(t, n.Start())
		require.NoError(t, c.WaitFormed(procs.Timeout), "%s is upgraded\n%s", n, c.Logs(30))
		load.For(time.Second)
		require.Empty(t, load.Failures())
		if i == 0 {
			require.NoError(t, c.Do(n, http.MethodPut, "/cluster/config", anyVersion, `{"upgrade":{"hold":true}}`, nil))
		}
		if i < 2 {
			require.NoError(t, c.Soon(n, "/cluster/status", &now))
			assert.Equal(t, first, now.Version)
			assert.Contains(t, fmt.Sprint(now.Warnings), "the cluster is being upgraded")
		}
	}
	require.True(t, procs.Until(procs.Timeout, func() bool {
		return c.Soon(c.Nodes[0], "/cluster/status", &now) == nil &&
			strings.Contains(fmt.Sprint(now.Warnings), "upgrade.hold")
	}), "%+v", now)
	assert.Equal(t, first, now.Version)
	limitFiles := func() error {
		return c.Do(c.Nodes[0], http.MethodPost, "/quotas", nil, `{"tenant":"acme","limit_files":5}`, nil)
	}
	assert.ErrorContains(t, limitFiles(), "this needs cluster version")
	require.NoError(t,
		c.Do(c.Nodes[0], http.MethodPut, "/cluster/config", anyVersion, `{"upgrade":{"hold":false}}`, nil))
	require.True(t, procs.Until(procs.Timeout, func() bool {
		return c.Soon(c.Nodes[0], "/cluster/status", &now) == nil && now.Version > first
	}), "%+v\n%s", now, c.Logs(30))
	assert.True(t, procs.Until(procs.Timeout, func() bool { return limitFiles() == nil }))
	load.For(time.Second)

	// The older program cannot follow the log any more, and must not harm the others by trying.
	back := c.Nodes[1]
	require.NoError(t, back.Stop(procs.Timeout))
	back.Binary = older
	require.NoError(t, back.Start())
	require.True(t, procs.Until(procs.Timeout, func() bool { return !back.Running() }))
	assert.Contains(t, c.Logs(20), "upgrade this node")
	load.For(time.Second)
	back.Binary = newer
	require.NoError(t, back.Start())
	require.NoError(t, c.WaitFormed(procs.Timeout), "%s", c.Logs(30))
	requireConverged(t, c, load)
	t.Logf("%d acknowledged writes; slowest request %v", load.Acknowledged.Load(), load.Slowest())
}
