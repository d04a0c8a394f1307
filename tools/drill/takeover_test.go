package drill

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

func putFile(t *testing.T, n *procs.Node, path, content string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, n.URL()+"/files"+path,
		bytes.NewBufferString(content))
	require.NoError(t, err)
	resp, err := n.Client().Do(req)
	require.NoError(t, err)
	answer, _ := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	require.Less(t, resp.StatusCode, 300, "%s: %s", path, answer)
}

func requireFile(t *testing.T, n *procs.Node, path, content string) {
	t.Helper()
	resp, err := n.Client().Get(n.URL() + "/files" + path)
	require.NoError(t, err)
	got, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	require.NoError(t, err)
	require.Equal(t, content, string(got), "%s: %s", path, resp.Status)
}

// takeover runs the command and returns what it says.
func takeover(t *testing.T, n *procs.Node, args ...string) (string, error) {
	t.Helper()
	out, err := exec.Command(build(t), append([]string{"takeover", "--data-dir", n.Dir()}, args...)...).CombinedOutput()
	return string(out), err
}

// awaitStandby waits until both nodes of a cluster are members of the log.
func awaitStandby(t *testing.T, c *procs.Cluster) {
	t.Helper()
	require.Eventually(t, func() bool {
		var w struct{ Workers []struct{ Role string } }
		return c.Get(c.Nodes[0], "/cluster/workers", &w) == nil && len(w.Workers) == 2 &&
			w.Workers[0].Role != "none" && w.Workers[1].Role != "none"
	}, procs.Timeout, 50*time.Millisecond)
}

func TestTakeOver_TheStandbyOfTwoNodesGoesOnAndTheOldMasterComesBackAsANewNode(t *testing.T) {
	// TestTakeOver_UnderTLSTheOldMasterIsFencedAndRejoins has the secure cases.
	c := clusterWith(t, procs.Options{Nodes: 2, Plain: "without TLS, another mechanism fences the old master"})
	old, standby := c.Nodes[0], c.Nodes[1]
	awaitStandby(t, c)
	require.Eventually(t, func() bool { // volumes of the time when the master was alone are sealed
		var v struct {
			Workers []struct {
				Volumes int
			}
		}
		return c.Get(old, "/cluster/workers", &v) == nil && v.Workers[0].Volumes > 0 && v.Workers[1].Volumes > 0
	}, procs.Timeout, 50*time.Millisecond)
	for i := range 50 {
		putFile(t, old, fmt.Sprintf("/models/%d", i), fmt.Sprintf("content %d", i))
	}
	out, err := takeover(t, standby, "--yes")
	require.Error(t, err)
	require.Contains(t, out, "the data directory is in use by process ", "it still runs")
	old.Kill()
	require.NoError(t, standby.Stop(procs.Timeout))

	out, err = takeover(t, standby)
	require.NoError(t, err, "the plan can be done")
	require.Contains(t, out, "nothing was changed; repeat with --yes")
	out, err = takeover(t, standby, "--yes")
	require.NoError(t, err, out)
	require.NoError(t, standby.Start())
	require.NoError(t, standby.WaitReady(procs.Timeout), "%s", c.Logs(30))
	for i := range 50 {
		requireFile(t, standby, fmt.Sprintf("/models/%d", i), fmt.Sprintf("content %d", i))
	}
	putFile(t, standby, "/models/after", "alone")

	require.NoError(t, old.Start())
	status, err := old.WaitEnd(procs.Timeout)
	require.NoError(t, err)
	assert.Equal(t, 1, status)
	assert.Contains(t, c.Logs(5), "Restart this node with --join")
	old.Join = standby // as a new node it adopts its disks
	require.NoError(t, old.Start())
	require.NoError(t, old.WaitReady(procs.Timeout), "%s", c.Logs(30))
	requireFile(t, old, "/models/after", "alone")
	requireFile(t, old, "/models/49", "content 49")
	putFile(t, old, "/models/both", "two copies")
	requireFile(t, standby, "/models/both", "two copies")
}

// A client takes each of these answers to mean that its push is stored, although none of them writes anything.
func TestTakeOver_TheHubConfirmsAnExistingPushOnlyWithTheStandby(t *testing.T) {
	c := cluster(t, 2, "--heartbeat-interval", "5s") // the paused standby must not be decommissioned
	master, standby := c.Nodes[0], c.Nodes[1]
	awaitStandby(t, c)
	post := func(path, body string) int {
		resp, err := master.Client().Post(master.Server()+"/hub/api/"+path, "application/json", strings.NewReader(body))
		if !assert.NoError(t, err) {
			return 0
		}
		_ = resp.Body.Close()
		return resp.StatusCode
	}
	const repo, header = `{"organization":"acme","name":"llm"}`, `{"key":"header","value":{"summary":"s"}}` + "\n"
	require.Equal(t, http.StatusOK, post("repos/create", repo))
	require.Equal(t, http.StatusOK, post("models/acme/llm/commit/main",
		header+`{"key":"file","value":{"path":"a","encoding":"base64","content":"YQ=="}}`))

	for _, r := range []struct {
		path, body string
		status     int
	}{
		{"repos/create", repo, http.StatusConflict},
		{"models/acme/llm/preupload/main", `{"files":[{"path":"a","size":1,"sample":"YQ=="}]}`, http.StatusOK},
		{"models/acme/llm/commit/main", header, http.StatusOK},
	} {
		standby.Pause()
		require.Eventually(t, func() bool {
			stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", standby.PID()))
			return stat == nil || bytes.Contains(stat, []byte(") T "))
		}, procs.Timeout, 10*time.Millisecond)
		answer := make(chan int, 1)
		go func() { answer <- post(r.path, r.body) }()
		assert.Never(t, func() bool { return len(answer) > 0 }, time.Second, 50*time.Millisecond, r.path)
		standby.Resume()
		assert.Equal(t, r.status, <-answer, r.path)
	}
}
