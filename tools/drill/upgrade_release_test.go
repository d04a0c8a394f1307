//go:build upgrade

package drill

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/tools/procs"
	"tiercel/tools/reference"
)

var released struct {
	once   sync.Once
	binary string
}

// buildRelease compiles the previous release from the Git history, once, and returns the path of the program.
func buildRelease(t *testing.T) string {
	released.once.Do(func() {
		source, err := reference.Extract(repositoryRoot, t.TempDir())
		require.NoError(t, err)
		program, err := source.Program()
		require.NoError(t, err)
		binary := build(t) + "-" + reference.Release
		succeeds(t, exec.Command("mv", program, binary))
		released.binary = binary
	})
	require.NotEmpty(t, released.binary, "release %s could not be built", reference.Release)
	return released.binary
}

// requireExit waits until a node has exited with a message.
func requireExit(t *testing.T, c *procs.Cluster, n *procs.Node, message string) {
	t.Helper()
	status, err := n.WaitEnd(5 * procs.Timeout)
	require.NoError(t, err, "%s", c.Logs(30))
	require.NotZero(t, status)
	require.Contains(t, c.Logs(5), message)
}

// startAll starts stopped nodes with a program, and waits for the cluster.
func startAll(t *testing.T, c *procs.Cluster, program string, nodes ...*procs.Node) {
	t.Helper()
	for _, n := range nodes {
		n.Binary = program
		require.NoError(t, n.Start())
	}
	require.NoError(t, c.WaitFormed(procs.Timeout), "%s", c.Logs(30))
}

// The release itself uses every feature that it has, as for its fixture. The facts cover content, ETags, the ids of
// versions and releases, rules and credentials. They are checked through each program, under a master of each program.
func TestUpgrade_AllFeaturesOfTheReleaseStayUnchanged(t *testing.T) {
	p := fromRelease(t)
	w := useAllFeatures(t, p.older, p.from)
	u := &upgrading{t: t, programs: p, Cluster: w.c}
	u.afterWork = func() {
		w.check(func(fact) bool { return true })
		require.False(t, t.Failed())
	}
	// The facts list all files of the default tenant. The other tenant has erasure coding and a link.
	u.startLoad("acme", "/models/coded", "/sessions", "/shared", "/cache")
	first, others := u.Nodes[0], u.Nodes[1:]

	t.Log("a newer node serves the facts, under a master of each program")
	u.restart(u.newer, first)
	u.lead(true)
	u.lead(false)
	t.Log("all nodes are upgraded, and an older node serves the facts again")
	u.restart(u.newer, others...)
	u.restart(u.older, first)
	u.lead(false)
	t.Log("the downgrade ends, and the upgrade is repeated and finalized")
	u.restart(u.older, others...)
	u.restart(u.newer, u.Nodes...)
	u.finalize()
	requireConverged(t, u.Cluster, u.load)
	t.Logf("%d facts held during %d acknowledged writes", len(w.Facts), u.load.Acknowledged.Load())

	t.Log("the uploads and staging areas of the release are completed, and its backups are restored")
	w.Facts = append(w.Facts, w.changes...)
	u.afterWork()
	require.NoError(t, u.Stop())
	w.program, w.c, w.tls = u.newer, nil, nil
	w.checkBackups()
}

// The next version has none of the rules of the previous release.
func TestUpgrade_AfterTheFinalizationTheOldRulesAreNotNeeded(t *testing.T) {
	next := buildNext(t) // before the load starts, which would leave the compiler little processor time
	u := startUpgrading(t, fromRelease(t), 3, "acme", "/models")
	u.restart(u.newer, u.Nodes...)
	u.verify()

	t.Log("before the finalization, the next version refuses the log, and loses nothing")
	n := u.Nodes[2]
	require.NoError(t, n.Stop(procs.Timeout))
	putFile(t, u.Nodes[0], "/models/missed", "x")
	n.Binary = next
	require.NoError(t, n.Start())
	requireExit(t, u.Cluster, n, "Run the previous release")
	startAll(t, u.Cluster, u.newer, n)

	t.Log("the idle cluster is finalized")
	before := make([][]string, len(u.Nodes))
	for i, n := range u.Nodes {
		before[i] = snapshotsOf(n)
	}
	u.says(fmt.Sprint("version ", model.ClusterVersion), "upgrade", "finalize")
	for i, n := range u.Nodes {
		require.True(t, procs.Until(procs.Timeout, func() bool { return !slices.Equal(before[i], snapshotsOf(n)) }),
			"%s takes no snapshot", n)
	}
	require.NoError(t, u.Stop())

	t.Log("the next version rebuilds each index")
	for _, n := range u.Nodes {
		require.NoError(t, os.RemoveAll(filepath.Join(n.Dir(), "index")))
	}
	startAll(t, u.Cluster, next, u.Nodes...)
	u.verify()
}

// snapshotsOf returns the snapshot files of a node, the newest last.
func snapshotsOf(n *procs.Node) []string {
	names, _ := filepath.Glob(filepath.Join(n.Dir(), "snapshots", "*")) // the pattern is valid
	return names
}

// This follows "Voters diverge" in docs/operations/recover.md.
func TestUpgrade_VotersThatDivergeAreRecoveredWithoutLoss(t *testing.T) {
	c, faulty := cluster(t, 3), filepath.Join(t.TempDir(), "faulty")
	script := fmt.Sprintf("#!/bin/sh\n%s=1 exec %q \"$@\"\n", ungatedVariable, buildNext(t))
	require.NoError(t, os.WriteFile(faulty, []byte(script), 0o700))
	acknowledged := 0
	// diverge gives the faulty program to followers, and writes until they have exited.
	diverge := func(count int) (followers []*procs.Node) {
		master := masterOf(t, c)
		followers = slices.DeleteFunc(slices.Clone(c.Nodes), func(n *procs.Node) bool { return n == master })[:count]
		for _, n := range followers {
			require.NoError(t, n.Stop(procs.Timeout))
			startAll(t, c, faulty, n)
		}
		promote(t, c, master)
		for end := acknowledged + 3*entriesBetweenHashes; slices.ContainsFunc(followers, (*procs.Node).Running); {
			require.Less(t, acknowledged, end, "no voter notices the difference")
			if tryPut(master, fmt.Sprint("/models/", acknowledged), fmt.Sprint(acknowledged)) {
				acknowledged++
			}
		}
		for _, n := range followers {
			requireExit(t, c, n, "this node has diverged")
		}
		return followers
	}
	verify := func() {
		for i := range acknowledged {
			var content int
			require.NoError(t, c.Soon(c.Nodes[i%len(c.Nodes)], fmt.Sprint("/files/models/", i), &content))
			require.Equal(t, i, content)
		}
	}

	t.Log("a catalog backup makes each node take snapshots while it is the master")
	for _, n := range slices.Concat(c.Nodes, c.Nodes) {
		promote(t, c, n)
		tiercel(t, n, "backup", filepath.Join(t.TempDir(), "catalog"))
	}

	t.Log("steps 1 and 2: two of three voters exit, and get the master's program; one goes back a snapshot")
	followers := diverge(2)
	snapshots := snapshotsOf(followers[1])
	require.Len(t, snapshots, 2)
	require.NoError(t, os.Remove(snapshots[1]))
	startAll(t, c, build(t), followers...)
	verify()

	t.Log("step 3: one voter exits, and discards its log")
	n := diverge(1)[0]
	succeeds(t, exec.Command(build(t), "recover", "--worker", "--discard-log", "--data-dir", n.Dir(), "--yes"))
	n.JoinAll = true
	startAll(t, c, build(t), n)
	verify()
}

// tryPut reports whether a write is acknowledged soon. Without a master, it would wait for half a minute.
func tryPut(n *procs.Node, path, content string) bool {
	client := n.Client()
	client.Timeout = 5 * time.Second
	req, _ := http.NewRequest(http.MethodPut, n.URL()+"/files"+path, strings.NewReader(content)) // the URL is valid
	resp, err := client.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body) // keeps the connection
	return resp.StatusCode < 300
}

// promote makes a node the master.
func promote(t *testing.T, c *procs.Cluster, n *procs.Node) {
	t.Helper()
	require.True(t, procs.Until(procs.Timeout, func() bool {
		_, err := runOn(n, "master", "promote", fmt.Sprint("host-", n.Number()))
		return err == nil && masterOf(t, c) == n
	}), "%s", c.Logs(30))
}
