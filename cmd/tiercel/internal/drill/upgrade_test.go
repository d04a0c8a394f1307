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
	"tiercel/internal/procs"
)

// buildOlder compiles the commit that `make drill-upgrade` names in the variable name+"_COMMIT". The variable name
// itself may name a binary of it.
func buildOlder(t *testing.T, name string) string {
	t.Helper()
	if binary := os.Getenv(name); binary != "" {
		return binary
	}
	commit := os.Getenv(name + "_COMMIT")
	require.NotEmpty(t, commit, "run `make drill-upgrade`")
	top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	require.NoError(t, err)
	dir := t.TempDir()
	script := fmt.Sprintf(
		"cd %q && git archive %s | tar -x -C %q && cd %q && CGO_ENABLED=0 go build -trimpath -o tiercel ./cmd/tiercel",
		strings.TrimSpace(string(top)), commit, dir, dir)
	out, err := exec.Command("sh", "-c", script).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return filepath.Join(dir, "tiercel")
}

// upgradeProgress is what the status says about the upgrade.
type upgradeProgress struct {
	Version  uint32 `json:"cluster_version"`
	State    string
	Warnings []api.Warning
}

var anyVersion = http.Header{"If-Match": {"*"}}

func TestUpgrade_NodeByNodeUnderLoadAndNoWayBack(t *testing.T) {
	older, newer := buildOlder(t, "DRILL_RELEASED"), build(t)
	c, err := procs.Start(procs.Options{
		Binary: older, Dir: t.TempDir(), Nodes: 3,
		Args: []string{"--heartbeat-interval", "500ms", "--log-level", "info"},
	})
	require.NoError(t, err)
	t.Cleanup(c.Kill)
	load := procs.StartLoad(c, 6, uint64(time.Now().UnixNano()))
	load.For(2 * time.Second)
	var now upgradeProgress
	require.NoError(t, c.Soon(c.Nodes[0], "/cluster/status", &now))
	released := max(1, now.Version) // the first program does not name its version
	for i, n := range c.Nodes {
		require.NoError(t, n.Stop(procs.Timeout))
		n.Binary = newer
		require.NoError(t, n.Start())
		require.NoError(t, c.WaitFormed(procs.Timeout), "%s is upgraded\n%s", n, c.Logs(30))
		load.For(time.Second)
		require.Empty(t, load.Failures())
		if i == 0 {
			// The master may still be an older node: it carries the setting along.
			require.NoError(t, c.Do(n, http.MethodPut, "/cluster/config", anyVersion, `{"upgrade":{"hold":true}}`, nil))
		}
		if i < 2 {
			require.NoError(t, c.Soon(n, "/cluster/status", &now))
			assert.Equal(t, released, now.Version)
			assert.Contains(t, fmt.Sprint(now.Warnings), "the cluster is being upgraded")
		}
	}
	require.True(t, procs.Until(procs.Timeout, func() bool {
		return c.Soon(c.Nodes[0], "/cluster/status", &now) == nil &&
			strings.Contains(fmt.Sprint(now.Warnings), "upgrade.hold")
	}), "%+v", now)
	assert.Equal(t, released, now.Version)
	require.NoError(t,
		c.Do(c.Nodes[0], http.MethodPut, "/cluster/config", anyVersion, `{"upgrade":{"hold":false}}`, nil))
	require.True(t, procs.Until(procs.Timeout, func() bool {
		return c.Soon(c.Nodes[0], "/cluster/status", &now) == nil && now.Version > released
	}), "%+v\n%s", now, c.Logs(30))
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

func TestUpgrade_SharedRecordsAreCountedOnceAfterwards(t *testing.T) {
	c, err := procs.Start(procs.Options{
		Binary: buildOlder(t, "DRILL_VERSION_4"), Dir: t.TempDir(), Nodes: 3,
		Args: []string{"--heartbeat-interval", "500ms"},
	})
	require.NoError(t, err)
	t.Cleanup(c.Kill)
	do := func(method, path, body string, into any) {
		header := http.Header{"Content-Type": {"application/json"}}
		require.NoError(t, c.Do(c.Nodes[0], method, path, header, body, into), c.Logs(30))
	}
	do(http.MethodPut, "/versioning", `{"prefix":"/shared/","state":"enabled","keep_seconds":3600}`, nil)
	const small, large, distinct = 2 << 20, 40 << 20, 42 << 20 // inline extents, and a manifest
	var versions [2]struct{ Version uint64 }
	for i, size := range []int{small, large} {
		do(http.MethodPut, "/files/shared/w", strings.Repeat("x", size), &versions[i])
	}
	for i := range 6 {
		do(http.MethodPost, "/rollback",
			fmt.Sprintf(`{"steps":[{"path":"/shared/w","version":%d}]}`, versions[i%2].Version), nil)
	}
	live := func() (sum int64) {
		var master api.Worker
		var worker api.Worker
		do(http.MethodGet, "/cluster/master", "", &master)
		do(http.MethodGet, "/cluster/workers/"+master.WorkerID, "", &worker)
		for _, v := range worker.VolumeList {
			sum += v.LiveBytes
		}
		return sum
	}
	require.Greater(t, live(), int64(4*distinct), "version 4 counts each reference")

	// Version 4 would copy each reference when it merges the volumes that the restarts seal.
	require.NoError(t, c.Do(c.Nodes[0], http.MethodPut, "/cluster/config", anyVersion,
		`{"compaction":{"merge_below_bytes":0}}`, nil))
	load, newer := procs.StartLoad(c, 4, uint64(time.Now().UnixNano())), build(t)
	for _, n := range c.Nodes {
		require.NoError(t, n.Stop(procs.Timeout))
		n.Binary = newer
		require.NoError(t, n.Start())
		require.NoError(t, c.WaitFormed(procs.Timeout), "%s is upgraded\n%s", n, c.Logs(30))
		load.For(time.Second)
	}
	require.True(t, procs.Until(procs.Timeout, func() bool { return live() < 2*distinct }), "%d live bytes", live())
	require.NoError(t, c.Do(c.Nodes[0], http.MethodPut, "/cluster/config", anyVersion,
		`{"compaction":{"merge_below_bytes":67108864}}`, nil))
	load.For(10 * time.Second)
	requireConverged(t, c, load)
	var rules api.LifecycleRules
	do(http.MethodGet, "/lifecycle", "", &rules)
	assert.Equal(t, []api.LifecycleRule{{Prefix: "/shared/", KeepVersionsSeconds: new(uint64(3600))}}, rules.Rules)
	assert.Less(t, live(), int64(2*distinct))
	require.NoError(t, c.Stop())
	for _, n := range c.Nodes { // fsck derives the accounts from the files again
		out, err := exec.Command(newer, "fsck", "--data-dir", n.Dir()).CombinedOutput()
		assert.NoError(t, err, "%s", out)
	}
}
