package drill

import (
	"crypto/sha256"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/doctor"
)

// contentOf returns the hash of each file below some directories.
func contentOf(t *testing.T, dirs ...string) map[string][sha256.Size]byte {
	files := map[string][sha256.Size]byte{}
	for _, dir := range dirs {
		require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			var data []byte
			if err == nil && entry.Type().IsRegular() {
				data, err = os.ReadFile(path)
			}
			files[path] = sha256.Sum256(data)
			return err
		}))
	}
	return files
}

// advice runs the doctor, which must find something to do.
func (n *managedNode) advice(args ...string) []doctor.Step {
	n.t.Helper()
	out, err := n.try(append([]string{"doctor", "-q", "-o", "json"}, args...)...)
	require.Error(n.t, err, out)
	var result struct{ Steps []doctor.Step }
	require.NoError(n.t, json.NewDecoder(strings.NewReader(out)).Decode(&result), out)
	require.NotEmpty(n.t, result.Steps, out)
	return result.Steps
}

// Each of three hosts has two of the six fragments. One loses its system disk, and the operator removes another by
// force, although it is intact.
func TestTakeOver_TheDisksOfTheOtherVotersAreAdoptedUnderTLS(t *testing.T) {
	var nodes []*managedNode
	disks := map[*managedNode][]string{}
	flagsOf := func(n *managedNode, more ...string) []string {
		return slices.Concat([]string{"--disk-type", "ssd", "--disk", disks[n][0], "--disk", disks[n][1]}, more)
	}
	for i := range 3 {
		n := newManagedNode(t)
		nodes, disks[n] = append(nodes, n), []string{t.TempDir(), t.TempDir()}
		if i == 0 {
			n.start(flagsOf(n, "--secure", "--license", enterprise(t))...).ready()
		} else {
			n.start(flagsOf(n, nodes[0].invite()...)...).ready()
		}
	}
	survivor, reinstalled, removed := nodes[0], nodes[1], nodes[2]
	survivor.await("three voters", func() bool { return strings.Count(survivor.soon("workers"), " voter") == 2 })
	survivor.soon("encoding", "set", "/models", "--erasure", "4+2", "--per-host", "2")
	weights := filepath.Join(t.TempDir(), "weights")
	content := strings.Repeat("0123456789abcdef", 1<<16)
	require.NoError(t, os.WriteFile(weights, []byte(content), 0o600))
	survivor.await("a coded file", func() bool {
		survivor.soon("put", weights, "/models/kept")
		return strings.Contains(survivor.soon("status"), "4+2")
	})
	survivor.soon("put", weights, "/models/deleted")
	survivor.soon("rm", "/models/deleted")
	survivor.awaitJournal()
	for _, n := range nodes {
		n.kill()
	}
	require.NoError(t, os.RemoveAll(reinstalled.dir))

	before := contentOf(t, append(disks[survivor], survivor.dir)...)
	steps := survivor.advice("--data-dir", survivor.dir)
	assert.Equal(t, before, contentOf(t, append(disks[survivor], survivor.dir)...), "the doctor changes nothing")
	last := steps[len(steps)-1]
	require.Equal(t, "tiercel takeover --data-dir "+survivor.dir, last.Command)
	assert.Contains(t, last.Loses, "1 files")
	survivor.must(append(strings.Fields(last.Command)[1:], "--yes")...)
	survivor.restart().ready()
	assert.Contains(t, survivor.soon("replication", "files", "--state", "stranded"), "/models/kept")

	_, err := survivor.try("workers", "rm", removed.host)
	require.Error(t, err, "only --force gives up its fragments")
	survivor.must("workers", "rm", removed.host, "--force")
	assert.Contains(t, survivor.soon("replication", "files", "--state", "stranded"), "/models/kept")

	reinstalled.start(flagsOf(reinstalled, survivor.invite("--rejoin")...)...).ready()
	assert.Equal(t, content, survivor.soon("get", "-q", "/models/kept", "-"))

	steps = survivor.advice("--data-dir", removed.dir)
	require.Contains(t, steps[0].Command, "--new-id")
	removed.must(strings.Fields(steps[0].Command)[1:]...)
	removed.start(flagsOf(removed, "--join", survivor.rpc)...).exits("join-token")
	removed.start(flagsOf(removed, survivor.invite()...)...).ready()
	survivor.await("all six fragments", func() bool {
		out, _ := survivor.try("status")
		return strings.Contains(out, "6 healthy") && strings.Contains(out, "debt       none")
	})
	assert.Equal(t, content, removed.soon("get", "-q", "/models/kept", "-"))
	assert.NotContains(t, survivor.soon("ls", "/models/"), "deleted")
}

func TestTakeOver_TheDoctorFindsTheArchiveOfANodeWithoutItsLog(t *testing.T) {
	n := managedCluster(t, 1)[0]
	n.awaitJournal()
	n.kill()
	assert.Len(t, n.advice("--data-dir", n.dir), 1, "an intact node only needs a start")
	require.NoError(t, os.RemoveAll(n.path("log")))
	require.NoError(t, os.RemoveAll(n.path("snapshots")))

	before := contentOf(t, n.dir)
	steps := n.advice("--data-dir", n.dir)
	assert.Equal(t, before, contentOf(t, n.dir), "the doctor changes nothing")
	require.Equal(t, "tiercel recover --data-dir "+n.dir, steps[0].Command, steps)
	n.must(append(strings.Fields(steps[0].Command)[1:], "--yes")...)
	n.restart().ready().hasFile()
}
