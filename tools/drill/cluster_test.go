package drill

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	goclient "tiercel/clients/go"
	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

// cluster starts n secure nodes with several disks and short heartbeats.
func cluster(t *testing.T, n int, args ...string) *procs.Cluster {
	t.Helper()
	return clusterWith(t, procs.Options{Nodes: n, Args: args})
}

// noReadCache is for drills that read files back to verify their copies.
const noReadCache = "--read-cache=0"

// clusterWith is cluster with more options.
func clusterWith(t *testing.T, opt procs.Options) *procs.Cluster {
	t.Helper()
	opt.Args = append([]string{"--heartbeat-interval", "500ms", "--log-level", "info", noReadCache}, opt.Args...)
	return startCluster(t, opt)
}

// startCluster starts a cluster that is killed when the test ends. It chooses the program and the directory, unless the
// options do.
func startCluster(t *testing.T, opt procs.Options) *procs.Cluster {
	t.Helper()
	if opt.Binary == "" {
		opt.Binary = build(t)
	}
	if opt.Dir == "" {
		opt.Dir = t.TempDir()
	}
	c, err := procs.Start(opt)
	require.NoError(t, err)
	t.Cleanup(c.Kill)
	return c
}

// capacity gives all nodes the same capacity.
func capacity(bytes int64) func(int) int64 { return func(int) int64 { return bytes } }

// volumeFiles returns the files below volumes/ of all disks of a node that match a pattern.
func volumeFiles(n *procs.Node, pattern string) (all []string) {
	for _, disk := range n.Disks() {
		names, _ := filepath.Glob(filepath.Join(disk, "volumes", pattern)) // the patterns are valid
		all = append(all, names...)
	}
	return all
}

// runOn runs a command as the admin of a node's cluster, and returns its output.
func runOn(n *procs.Node, args ...string) (string, error) {
	out, err := n.Command(args...).CombinedOutput()
	return string(out), err
}

// tiercel is runOn for a command that must succeed.
func tiercel(t *testing.T, n *procs.Node, args ...string) string {
	t.Helper()
	out, err := runOn(n, args...)
	require.NoError(t, err, "tiercel %v: %s", args, out)
	return out
}

// addLink links a cluster to a peer with 'tiercel link add dr'. It retries until the nodes have read the new token.
func addLink(t *testing.T, c, peer *procs.Cluster, tenant string, endpoints []string, flags ...string) (out string) {
	t.Helper()
	require.NoError(t, c.AllowLinkTo(peer, "peer", tenant))
	args := append([]string{
		"link", "add", "dr", "--tenant", tenant, "--token-name", "peer", "--endpoints", strings.Join(endpoints, ","),
	}, flags...)
	var err error
	procs.Until(procs.Timeout, func() bool { out, err = runOn(c.Nodes[0], args...); return err == nil })
	require.NoError(t, err, out)
	return out
}

// connect returns a Go client of the admin. An empty tenant is the default one.
func connect(t *testing.T, a *procs.Access, tenant string, servers ...string) *goclient.Client {
	opt := goclient.Options{Server: strings.Join(servers, ","), Token: a.Token, Tenant: tenant, Timeout: procs.Timeout}
	if a.TLS != nil {
		opt.Authorities = a.TLS.RootCAs
	}
	client, err := goclient.New(opt)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

func rounds(t *testing.T, name string, otherwise int) int {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	require.NoError(t, err, name)
	return n
}

func masterOf(t *testing.T, c *procs.Cluster) *procs.Node {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), procs.Timeout)
	defer cancel()
	m, err := c.Master(ctx)
	require.NoError(t, err, "%s", c.Logs(10))
	return m
}

// requireConverged stops the load and requires that it saw nothing wrong.
func requireConverged(t *testing.T, c *procs.Cluster, l *procs.Load) {
	t.Helper()
	l.Stop()
	if !assert.Empty(t, l.Failures()) || !assert.NoError(t, l.Verify()) {
		keep := filepath.Join(os.TempDir(), "tiercel-drill-failed.log")
		_ = os.WriteFile(keep, []byte(c.Logs(400)), 0o644)
		t.Fatalf("after %d acknowledged writes; logs in %s", l.Acknowledged.Load(), keep)
	}
}

func TestStart_ADrillGetsTheDeployedConfigurationWithoutAsking(t *testing.T) {
	c := cluster(t, 2)
	single := start(t, t.TempDir())
	for server, a := range map[string]*procs.Access{c.Nodes[1].Server(): c.Access(), single.url: single.Access} {
		require.True(t, strings.HasPrefix(server, "https://"), server)
		admin := rawClient{t: t, base: server + "/api/v1/storage", who: api.Credential{Token: a.Token}, via: a.Client()}
		assert.Contains(t, admin.must("GET /tokens", "").body, `"source":"cluster"`)
		assert.Contains(t, admin.must("GET /keys?tenant=default", "").body, a.AccessKey)
		resp, err := a.Anonymous().Get(admin.base + "/files")
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		assert.Equal(t, http.StatusUnauthorized, resp.StatusCode)
	}
	var list api.WorkerList
	require.True(t, procs.Until(procs.Timeout, func() bool {
		return c.Get(c.Nodes[0], "/cluster/workers", &list) == nil && !slices.ContainsFunc(list.Workers,
			func(w api.Worker) bool { return len(w.Disks) < 2 || w.Disks[0].TotalBytes == w.Disks[1].TotalBytes })
	}), "each worker has unequal disks: %+v", &list)
}

// DRILL_FAILOVERS sets how often the master is killed (default 4).
func TestFailover_KillingTheMasterLosesAndFailsNoWrite(t *testing.T) {
	c := cluster(t, 5)
	load := procs.StartLoad(c, 8, nextSeed(t))
	var took []time.Duration
	for range rounds(t, "DRILL_FAILOVERS", 4) {
		load.For(500 * time.Millisecond)
		master := masterOf(t, c)
		load.Mark()
		master.Kill()
		d, err := load.FirstAck(procs.Timeout)
		require.NoError(t, err, "%s", c.Logs(30))
		took = append(took, d)
		require.NoError(t, master.Start())
		require.NoError(t, c.WaitFormed(procs.Timeout))
		require.Empty(t, load.Failures())
	}
	requireConverged(t, c, load)
	slices.Sort(took)
	t.Logf("%d acknowledged writes, none lost; kill to first new one: p50 %v, p99 %v, worst %v; slowest request %v",
		load.Acknowledged.Load(), took[len(took)/2], took[len(took)*99/100], took[len(took)-1], load.Slowest())
}

func TestFailover_APausedMasterAcknowledgesNothingAfterTheNewOneHasStarted(t *testing.T) {
	c := cluster(t, 3)
	load := procs.StartLoad(c, 4, nextSeed(t))
	load.For(time.Second)
	old := masterOf(t, c)
	old.Pause()
	load.For(20 * time.Second)
	old.Resume()
	require.NoError(t, c.WaitFormed(procs.Timeout), "%s", c.Logs(30))
	load.For(time.Second)
	requireConverged(t, c, load)
}

func TestRollingRestart_FailsNoRequest(t *testing.T) {
	c := cluster(t, 5)
	load := procs.StartLoad(c, 8, nextSeed(t))
	for _, n := range c.Nodes {
		require.NoError(t, n.Stop(procs.Timeout))
		require.NoError(t, n.Start())
		require.NoError(t, c.WaitFormed(procs.Timeout), "%s", c.Logs(30))
		require.Empty(t, load.Failures())
	}
	requireConverged(t, c, load)
	t.Logf("%d acknowledged writes; slowest request %v", load.Acknowledged.Load(), load.Slowest())
	require.NoError(t, c.Stop())
}
