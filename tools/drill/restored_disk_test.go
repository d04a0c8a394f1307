package drill

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

var raftIDLine = regexp.MustCompile(`(?m)^raft_id: (\d+)$`)

// raftID is the node's identity in the log, by its node.yaml.
func raftID(t *testing.T, n *procs.Node) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(n.Dir(), "node.yaml"))
	require.NoError(t, err)
	return raftIDLine.FindStringSubmatch(string(text))[1]
}

// machineDirs returns the directories that a snapshot of a node's machine covers.
func machineDirs(n *procs.Node) []string { return append([]string{n.Dir()}, n.Disks()...) }

// saveMachine copies the directories of a node, also of a running one: files may go meanwhile.
func saveMachine(t *testing.T, n *procs.Node, saved string) {
	t.Helper()
	require.NoError(t, errors.Join(os.RemoveAll(saved), os.Mkdir(saved, 0o755)))
	cp := exec.Command("cp", append([]string{"-a", "-t", saved}, machineDirs(n)...)...)
	if out, err := cp.CombinedOutput(); err != nil {
		t.Logf("while it was copied: %s", out)
	}
}

// restoreMachine replaces the directories of a stopped node by those that saveMachine has copied.
func restoreMachine(t *testing.T, n *procs.Node, saved string) {
	t.Helper()
	require.NoError(t, n.Erase())
	for _, dir := range machineDirs(n) {
		succeeds(t, exec.Command("cp", "-a", filepath.Join(saved, filepath.Base(dir)), dir))
	}
}

// A platform for virtual machines puts the disk of a running node back to a snapshot: of the master, too.
func TestRestoredDisk_TheNodeVotesAgainUnderAnotherIDAndNothingIsLost(t *testing.T) {
	c := cluster(t, 3)
	require.NoError(t, c.WaitFormed(procs.Timeout))
	load := procs.StartLoadIn(c, 4, nextSeed(t), "/models")
	load.For(2 * time.Second)
	saved := filepath.Join(t.TempDir(), "saved")
	for round := range 4 {
		starts := round / 2 // since the snapshot
		victim, err := c.Master(t.Context())
		require.NoError(t, err)
		if round%2 == 1 {
			victim = c.Nodes[(slices.Index(c.Nodes, victim)+1)%len(c.Nodes)]
		}
		saveMachine(t, victim, saved)
		load.For(2 * time.Second)
		for range starts {
			victim.Kill()
			require.NoError(t, victim.Start())
			require.NoError(t, c.WaitFormed(procs.Timeout))
		}
		victim.Kill()
		old := raftID(t, victim)
		restoreMachine(t, victim, saved)
		require.NoError(t, victim.Start())
		require.True(t, procs.Until(procs.Timeout, func() bool { return raftID(t, victim) != old }),
			"round %d: it still has the Raft id %s\n%s", round, old, c.Logs(30))
		require.NoError(t, c.WaitFormed(procs.Timeout))
		load.For(time.Second)
	}

	// It counts: without another one there is still a master.
	c.Nodes[2].Kill()
	load.Mark()
	_, err := load.FirstAck(procs.Timeout)
	require.NoError(t, err)
	require.NoError(t, c.Nodes[2].Start())
	require.NoError(t, c.WaitFormed(procs.Timeout))
	load.Stop()
	require.Empty(t, load.Failures())
	require.NoError(t, load.Verify())
}

// Two machines fail, and one of them returns with an old disk. Together with the third, which was offline, it forms a
// cluster that lacks the newest changes. Then the other machine returns too.
func TestRestoredDisk_ChangesThatTheClusterHasForgottenAreMadeAgain(t *testing.T) {
	c := cluster(t, 3)
	require.NoError(t, c.WaitFormed(procs.Timeout))
	master, err := c.Master(t.Context())
	require.NoError(t, err)
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *procs.Node) bool { return n == master })
	forgetful, lagging, saved := others[0], others[1], filepath.Join(t.TempDir(), "saved")
	do := func(n *procs.Node, method, path, body string) {
		require.NoError(t, c.Do(n, method, "/files/models/"+path, nil, body, nil))
	}
	content := func(n *procs.Node, path string) (text string) { // empty: there is none
		if err := c.Do(n, http.MethodGet, "/files/models/"+path, nil, "", &text); err != nil {
			require.ErrorContains(t, err, "404")
		}
		return text
	}
	do(master, http.MethodPut, "deleted", `"old"`)
	do(master, http.MethodPut, "replaced", `"old"`)
	saveMachine(t, forgetful, saved)
	lagging.Kill()
	do(master, http.MethodDelete, "deleted", "")
	do(master, http.MethodPut, "replaced", `"new"`)
	for n := range 20 { // what is confirmed behind a change makes it certain
		do(master, http.MethodPut, fmt.Sprintf("added-%d", n), `"added"`)
	}
	forgetful.Kill()
	master.Kill()
	restoreMachine(t, forgetful, saved)
	require.NoError(t, forgetful.Start())
	require.NoError(t, lagging.Start())
	require.NoError(t, lagging.WaitReady(procs.Timeout))
	require.Equal(t, "old", content(lagging, "deleted"), "nobody there knows better")

	require.NoError(t, master.Start())
	require.True(t, procs.Until(procs.Timeout, func() bool {
		return content(lagging, "deleted") == "" && content(lagging, "replaced") == "new" &&
			content(lagging, "added-0") == "added"
	}), "%s", c.Logs(30))
}
