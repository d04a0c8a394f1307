package drill

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

// codeAs stores the files below a prefix as 4+2, compressed.
func codeAs(t *testing.T, c *procs.Cluster, prefix string) {
	require.NoError(t, c.Do(c.Nodes[0], http.MethodPut, "/encoding", http.Header{"Content-Type": {"application/json"}},
		fmt.Sprintf(`{"prefix":%q,"erasure":"4+2","compress":true}`, prefix), nil))
}

// putHalfRandom stores a file of one record that compresses to half its size.
func putHalfRandom(t *testing.T, n *procs.Node, path string) {
	var seed [32]byte
	copy(seed[:], path)
	body := make([]byte, 900<<10)
	_, _ = rand.NewChaCha8(seed).Read(body[:len(body)/2]) // it never fails
	putFile(t, n, path, string(body))
}

func awaitCoded(t *testing.T, c *procs.Cluster, path string) {
	t.Helper()
	require.True(t, procs.Until(procs.Timeout, func() bool {
		var got struct {
			Current struct{ Volumes []struct{ Erasure string } }
		}
		return c.Get(c.Nodes[0], "/cluster/placement/explain?path="+path, &got) == nil &&
			len(got.Current.Volumes) == 1 && got.Current.Volumes[0].Erasure == "4+2"
	}), "%s is not coded", path)
}

// convertedCluster has a file that was written as 4+2, one that was converted after before was called, and one that was
// written then. It returns the killed cluster and its files.
func convertedCluster(t *testing.T, before func(*procs.Cluster)) (*procs.Cluster, map[string]string) {
	c := cluster(t, 6, "--journal-interval", "500ms", "--heartbeat-interval", "2s", noReadCache)
	codeAs(t, c, "/models/coded")
	putHalfRandom(t, c.Nodes[0], "/models/coded")
	putHalfRandom(t, c.Nodes[1], "/models/converted")
	awaitCoded(t, c, "/models/coded")
	before(c)
	codeAs(t, c, "/models/")
	putHalfRandom(t, c.Nodes[2], "/models/later")
	awaitCoded(t, c, "/models/converted")
	awaitCoded(t, c, "/models/later")
	want := contents(t, c.Nodes[0])
	quiet(t, c, c.Nodes[0])
	for _, n := range c.Nodes {
		n.Kill()
	}
	return c, want
}

func startWith(t *testing.T, c *procs.Cluster, first *procs.Node, others ...*procs.Node) {
	for _, n := range append([]*procs.Node{first}, others...) {
		n.Join = first
		require.NoError(t, n.Start())
		require.NoError(t, n.WaitReady(procs.Timeout), "%s", c.Logs(30))
		if n == first {
			require.NoError(t, c.Reauthorize(first))
		}
	}
}

// The two disks are lost before the restored cluster has seen them.
func TestRestore_ABackupFromBeforeAConversionSurvivesTwoLostDisks(t *testing.T) {
	file := filepath.Join(t.TempDir(), "catalog.backup")
	c, want := convertedCluster(t, func(c *procs.Cluster) {
		tiercel(t, c.Nodes[0], "backup", file)
	})
	n := c.Nodes[0]
	require.NoError(t, n.Erase())
	out, err := runVerb(t, "restore", file, "--data-dir", n.Dir())
	require.NoError(t, err, out)
	for _, old := range c.Nodes[2:] {
		out, err := runVerb(t, "recover", "--worker", "--discard-log", "--yes", "--data-dir", old.Dir())
		require.NoError(t, err, out)
	}
	startWith(t, c, n, c.Nodes[2:]...)
	var got map[string]string
	require.True(t, procs.Until(procs.Timeout, func() bool {
		got = contents(t, n)
		return strings.Contains(fmt.Sprint(got), want["/models/later"])
	}), "the later file is not under /lost+found")
	delete(want, "/models/later")
	require.Subset(t, got, want)
}

func TestRecover_ConvertedFilesSurviveTwoLostDisks(t *testing.T) {
	c, want := convertedCluster(t, func(*procs.Cluster) {})
	args := []string{"recover", "--yes"}
	for _, n := range c.Nodes[2:] {
		for _, dir := range []string{"log", "snapshots"} {
			require.NoError(t, os.RemoveAll(filepath.Join(n.Dir(), dir)))
		}
		args = append(args, "--data-dir", n.Dir())
	}
	out, err := runVerb(t, args...)
	require.NoError(t, err, out)
	requireSameCount(t, out, c.Nodes[2])
	startWith(t, c, c.Nodes[2], c.Nodes[3:]...)
	require.Subset(t, contents(t, c.Nodes[3]), want)
}
