//go:build upgrade

package drill

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/tools/procs"
	"tiercel/tools/reference"
)

// programs are the two sides of an upgrade.
type programs struct {
	older, newer string
	from         uint32 // the cluster version of the older one
	testOnly     bool   // the newer one has the additions of nextEdits
}

// fromRelease is the upgrade that users perform.
func fromRelease(t *testing.T) programs {
	return programs{older: buildRelease(t), newer: build(t), from: reference.ClusterVersion}
}

// toNext has each kind of addition, whichever the real releases have.
func toNext(t *testing.T) programs {
	return programs{older: build(t), newer: buildNext(t), from: model.ClusterVersion, testOnly: true}
}

// upgrading is a cluster under load whose nodes change their programs.
type upgrading struct {
	*procs.Cluster
	programs
	t    *testing.T
	load *procs.Load
	// afterWork checks more than the load does, each time that the voters have compared their state.
	afterWork func()
	clients   *clients
}

// The small writes come from steadyWriters at all times, and from peakWriters during work.
const (
	steadyWriters = 6
	peakWriters   = 48
)

// startUpgrading starts a cluster of the older program. Its clients put name into their paths. The small writes go to
// prefixes.
func startUpgrading(t *testing.T, p programs, nodes int, name string, prefixes ...string) *upgrading {
	u := &upgrading{t: t, programs: p, Cluster: clusterWith(t, procs.Options{Nodes: nodes, Binary: p.older})}
	u.clients = startClients(t, u.Cluster, name)
	u.afterWork = u.clients.await
	u.startLoad("", prefixes...)
	return u
}

func (u *upgrading) startLoad(tenant string, prefixes ...string) {
	u.load = procs.StartTenantLoad(u.Cluster, tenant, peakWriters, nextSeed(u.t), prefixes...)
	u.load.SetActive(steadyWriters)
	u.t.Cleanup(func() {
		u.load.Stop()
		assert.Zero(u.t, u.load.TimedOut.Load(), "requests timed out during the upgrade")
	})
}

// verify stops all clients, and reads their files.
func (u *upgrading) verify() {
	u.t.Helper()
	requireConverged(u.t, u.Cluster, u.load)
	u.clients.verify()
}

const entriesBetweenHashes = 1024

// work waits for enough writes that the voters compare their state hashes. A voter that has diverged exits.
func (u *upgrading) work() {
	u.t.Helper()
	// Concurrent writes share messages and syncs, so each takes a third of the processor time. The additional writers
	// pause afterwards, because they would slow down restarts and backups.
	u.load.SetActive(peakWriters)
	u.awaitWrites(entriesBetweenHashes * 5 / 4)
	u.load.SetActive(steadyWriters)
	u.afterWork()
}

func (u *upgrading) awaitWrites(count int64) {
	u.t.Helper()
	goal := u.load.Acknowledged.Load() + count
	stopped := func(n *procs.Node) bool { return !n.Running() }
	require.True(u.t, procs.Until(5*procs.Timeout, func() bool {
		return u.load.Acknowledged.Load() >= goal || slices.ContainsFunc(u.Nodes, stopped)
	}), "%s", u.Logs(30))
	require.False(u.t, slices.ContainsFunc(u.Nodes, stopped), "%s", u.Logs(30))
	require.Empty(u.t, u.load.Failures())
}

// restart gives nodes a program, one at a time.
func (u *upgrading) restart(program string, nodes ...*procs.Node) {
	u.t.Helper()
	for _, n := range nodes {
		require.NoError(u.t, n.Stop(procs.Timeout))
		n.Binary = program
		require.NoError(u.t, n.Start())
		require.NoError(u.t, u.WaitFormed(procs.Timeout), "%s has restarted\n%s", n, u.Logs(30))
		u.awaitWrites(100)
	}
	u.work()
}

// lead makes the first node the master for some work, or else another voter.
func (u *upgrading) lead(first bool) {
	u.t.Helper()
	require.True(u.t, procs.Until(procs.Timeout, func() bool {
		var list api.WorkerList
		return u.Get(u.Nodes[0], "/cluster/workers", &list) == nil &&
			slices.ContainsFunc(list.Workers, func(w api.Worker) bool {
				if first != (w.Address == u.Nodes[0].RPC) {
					return false
				}
				_, err := u.try("master", "promote", w.WorkerID)
				return err == nil
			})
	}))
	u.work()
}

// command prepares a command of a program that uses the first node.
func (u *upgrading) command(program string, args ...string) *exec.Cmd {
	return u.Access().Command(program, u.Nodes[0].Server(), args...)
}

// try runs a command of the newer program.
func (u *upgrading) try(args ...string) (string, error) {
	out, err := u.command(u.newer, args...).CombinedOutput()
	return string(out), err
}

// says repeats a command until its output has a text.
func (u *upgrading) says(text string, args ...string) {
	u.t.Helper()
	var out string
	require.True(u.t, procs.Until(procs.Timeout, func() bool {
		out, _ = u.try(args...)
		return strings.Contains(out, text)
	}), "tiercel %s: %s", args, out)
}

// newFields writes a file through the first node, which has the newer program, and returns the new fields of its row.
func (u *upgrading) newFields() string {
	putFile(u.t, u.Nodes[0], "/users/fields", "x")
	resp, err := u.Nodes[0].Client().Head(u.Nodes[0].URL() + "/files/users/fields")
	require.NoError(u.t, err)
	require.NoError(u.t, resp.Body.Close())
	return resp.Header.Get("X-Next")
}

// assertOldRules checks that the additions of the test-only version are not in use.
func (u *upgrading) assertOldRules() {
	u.t.Helper()
	if u.testOnly {
		assert.Equal(u.t, "false false", u.newFields())
		u.says("this needs cluster version", "config", "set", "next.enabled=true")
	}
}

// finalize finalizes the upgrade, and waits until the new fields and rules are in use.
func (u *upgrading) finalize() {
	u.t.Helper()
	u.says(fmt.Sprint("version ", u.from+1), "upgrade", "finalize")
	if u.testOnly {
		require.True(u.t, procs.Until(procs.Timeout, func() bool { return u.newFields() == "true true" }))
		_, err := u.try("config", "set", "next.enabled=true")
		assert.NoError(u.t, err)
	}
	u.work()
}

func TestUpgrade_UnderLoadWithADowngradeBeforeItIsFinalized(t *testing.T) {
	t.Run("from the release", func(t *testing.T) { upgradeAndDowngrade(t, fromRelease(t)) })
	t.Run("to the next version", func(t *testing.T) { upgradeAndDowngrade(t, toNext(t)) })
}

func upgradeAndDowngrade(t *testing.T, p programs) {
	const nodes = 4 // three voters, and a worker without a log
	u := startUpgrading(t, p, nodes, "acme", "/models", "/sessions", "/datasets")
	first, others := u.Nodes[0], u.Nodes[1:]
	u.work()

	t.Log("one newer node, under an older master and as the master")
	u.restart(u.newer, first)
	for _, newerMaster := range []bool{false, true} {
		u.lead(newerMaster)
		u.assertOldRules()
		u.says("upgrade it first", "upgrade", "finalize")
		u.says("the cluster is being upgraded", "upgrade")
	}

	t.Log("all nodes are upgraded, and go back")
	u.restart(u.newer, others...)
	u.says("tiercel upgrade finalize", "status")
	u.assertOldRules()
	before := t.TempDir()
	succeeds(t, u.command(u.newer, "backup", "create", "--to", before))
	u.restart(u.older, u.Nodes...)
	succeeds(t, exec.Command(u.older, "backup", "verify", "--from", before))

	t.Log("the upgrade is repeated and finalized")
	u.restart(u.newer, u.Nodes...)
	u.finalize()
	u.says("already", "upgrade", "finalize")
	u.verify()
	t.Logf("%d acknowledged writes; slowest request %v", u.load.Acknowledged.Load(), u.load.Slowest())
	requireNoWayBack(u, before)
}

// requireNoWayBack checks that the older program rejects all data of a finalized cluster. before is a backup target
// from before the finalization.
func requireNoWayBack(u *upgrading, before string) {
	t, first := u.t, u.Nodes[0]
	requireRejected(t, before, "Upgrade this program", u.older,
		asAdminOf(first, "backup", "create", "--to", before)...)
	catalog := filepath.Join(t.TempDir(), "catalog")
	succeeds(t, u.command(u.newer, "backup", catalog))
	after := t.TempDir()
	succeeds(t, u.command(u.newer, "backup", "create", "--to", after))
	requireRejected(t, after, "Upgrade this program", u.older, "backup", "extract", "--from", after, t.TempDir())
	old := clusterWith(t, procs.Options{Nodes: 1, Binary: u.older})
	want := contentOf(t, after)
	requireRejected(t, filepath.Join(after, "backups"), "the backup needs cluster version", u.newer,
		asAdminOf(old.Nodes[0], "backup", "restore", "--from", after)...)
	left := contentOf(t, after)
	delete(left, filepath.Join(after, "reading")) // the directory of the restore's lease stays, but must be empty
	assert.Equal(t, want, left)
	require.NoError(t, u.Stop())
	for _, n := range u.Nodes {
		requireDirRejected(t, n.Dir(), "Upgrade this program", u.older, catalog)
		succeeds(t, exec.Command(u.newer, "fsck", "--data-dir", n.Dir()))
	}
	requireNotAdmitted(u)

	t.Log("the older program does not take the newer archive for damage")
	require.NoError(t, u.Stop())
	args := []string{"recover", "--discard-log"}
	for _, n := range u.Nodes { // as for directories that were created anew for their disks
		version := fmt.Appendln(nil, u.from)
		require.NoError(t, os.WriteFile(filepath.Join(n.Dir(), "VERSION"), version, 0o600))
		require.NoError(t, os.RemoveAll(filepath.Join(n.Dir(), "snapshots")))
		args = append(args, "--data-dir", n.Dir())
	}
	out, err := exec.Command(u.older, args...).CombinedOutput()
	require.Error(t, err, "%s", out)
	assert.Regexp(t, "(?i)upgrade this (node|program)", string(out))
}

func asAdminOf(n *procs.Node, args ...string) []string {
	return append(args, "--server", n.Server(), "--token", n.Access().Token, "--tls-ca", n.Access().CAFile)
}

// requireNotAdmitted starts the cluster again, and a new node with the older program.
func requireNotAdmitted(u *upgrading) {
	for _, n := range u.Nodes {
		require.NoError(u.t, n.Start())
	}
	require.NoError(u.t, u.WaitFormed(procs.Timeout), "%s", u.Logs(30))
	log, err := os.Create(filepath.Join(u.t.TempDir(), "log"))
	require.NoError(u.t, err)
	defer log.Close()
	node := exec.CommandContext(u.t.Context(), u.older, "server", "--data-dir", u.t.TempDir(), "--join", u.Nodes[0].RPC,
		"--http", "127.0.0.1:0", "--rpc", "127.0.0.1:0", "--s3", "off", "--join-token", u.JoinToken())
	node.Stderr = log
	require.NoError(u.t, node.Start())
	var out []byte
	assert.True(u.t, procs.Until(procs.Timeout, func() bool {
		out, _ = os.ReadFile(log.Name())
		return strings.Contains(string(out), "upgrade the program")
	}), "%s", &out)
	_, _ = node.Process.Kill(), node.Wait() // it may have exited
	var status api.ClusterStatus
	require.NoError(u.t, u.Soon(u.Nodes[0], "/cluster/status", &status))
	assert.EqualValues(u.t, len(u.Nodes), status.Workers.Total)
}

// Both clusters write below the linked prefix. The first one drives the link, so each program plays each role.
func TestUpgrade_ALinkWorksBetweenAllStagesOfTwoClusters(t *testing.T) {
	for _, c := range []struct {
		name      string
		programs  func(*testing.T) programs
		peerFirst bool
	}{
		{"the driver is upgraded first", fromRelease, false},
		{"the peer is upgraded first", fromRelease, true},
		{"the link format is raised", toNext, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			driver := startUpgrading(t, c.programs(t), 3, "east", "/models/east-load")
			peer := startUpgrading(t, c.programs(t), 3, "west", "/models/west-load")
			addLink(t, driver.Cluster, peer.Cluster, "default", peer.Servers(), "--prefix=/models/", "--mode=two_way")
			early, late := driver, peer
			if c.peerFirst {
				early, late = peer, driver
			}
			early.restart(early.newer, early.Nodes...)
			requireCrossing(driver, peer, "one is upgraded")
			early.finalize()
			requireCrossing(driver, peer, "one is finalized")
			late.restart(late.newer, late.Nodes[0])
			requireCrossing(driver, peer, "the other is mixed")
			late.restart(late.newer, late.Nodes[1:]...)
			requireCrossing(driver, peer, "the other is upgraded")
			late.finalize()

			driver.verify()
			peer.verify()
			driver.says("no difference", "link", "compare", "dr")
		})
	}
}

// requireCrossing writes a file in each cluster, and waits until the other one has it.
func requireCrossing(a, b *upgrading, stage string) {
	for i, pair := range [][2]*upgrading{{a, b}, {b, a}} {
		path := fmt.Sprint("/models/stages/", strings.ReplaceAll(stage, " ", "-"), i)
		putFile(a.t, pair[0].Nodes[0], path, stage)
		pair[1].says(stage, "get", path, "-")
	}
}
