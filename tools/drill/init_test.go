package drill

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/tools/procs"
)

const waitingNodes = "no cluster exists yet that could store credentials; 'make drill-platforms' covers --initial-ca"

// awaitProbe waits until the answer to a probe contains a text.
func awaitProbe(t *testing.T, n *procs.Node, path, want string) {
	t.Helper()
	var body []byte
	ok := procs.Until(procs.Timeout, func() bool {
		if resp, err := n.Client().Get(n.Server() + path); err == nil {
			body, _ = io.ReadAll(resp.Body)
			resp.Body.Close()
		}
		return strings.Contains(string(body), want)
	})
	require.True(t, ok, "%s of %s: %s", path, n, body)
}

// listenAsSystemd sets NOTIFY_SOCKET, and returns a function that waits for a message with a text.
func listenAsSystemd(t *testing.T) (await func(string)) {
	name := fmt.Sprintf("@tiercel-drill-%d", os.Getpid())
	conn, err := net.ListenPacket("unixgram", name)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	t.Setenv("NOTIFY_SOCKET", name)
	received := make(chan string, 10_000)
	go func() {
		for buf := make([]byte, 4096); ; {
			n, _, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			received <- string(buf[:n])
		}
	}()
	return func(want string) {
		for last := ""; !strings.Contains(last, want); {
			select {
			case last = <-received:
			case <-time.After(procs.Timeout):
				t.Fatalf("systemd has not heard %q; the last was %q", want, last)
			}
		}
	}
}

func TestInit_IdenticalNodesFoundOneClusterAndNeverASecond(t *testing.T) {
	notified := listenAsSystemd(t)
	c, err := procs.StartWaiting(procs.Options{Binary: build(t), Dir: t.TempDir(), Nodes: 3, Plain: waitingNodes})
	require.NoError(t, err)
	t.Cleanup(func() {
		c.Kill()
		if t.Failed() {
			t.Log(c.Logs(40))
		}
	})
	chosen := c.Nodes[0]
	for _, n := range c.Nodes {
		awaitProbe(t, n, "/healthz", "ok")
		awaitProbe(t, n, "/readyz", "tiercel cluster init")
		awaitProbe(t, n, "/api/v1/storage/cluster/status", "tiercel cluster init")
		if n.RPC < chosen.RPC {
			chosen = n
		}
	}
	notified("READY=1\nSTATUS=this node waits")

	var all sync.WaitGroup
	answers := make([]api.InitResult, len(c.Nodes))
	for i, n := range c.Nodes {
		all.Go(func() { assert.NoError(t, c.Do(n, "POST", "/cluster/init", nil, "", &answers[i])) })
	}
	all.Wait()
	require.NoError(t, c.WaitFormed(procs.Timeout))
	id := answers[0].ClusterID
	for i, n := range c.Nodes {
		require.Equal(t, id, answers[i].ClusterID)
		awaitProbe(t, n, "/startedz", `"started":true`)
	}
	notified("STATUS=serving")
	putFile(t, chosen, "/models/a", "kept")
	require.NoError(t, c.Stop())
	notified("STOPPING=1")

	require.NoError(t, chosen.Erase())
	require.NoError(t, chosen.Start())
	awaitProbe(t, chosen, "/healthz", "ok")
	status, body := request(t, chosen, "POST", "/cluster/init", "")
	require.Equal(t, http.StatusServiceUnavailable, status, "a lost disk, and the others are down: %s", body)
	for _, n := range c.Nodes {
		if n != chosen {
			require.NoError(t, n.Start())
			awaitProbe(t, n, "/healthz", "ok")
		}
	}
	require.Contains(t, tiercel(t, chosen, "init", "--wait"), id+" exists already")
	require.NoError(t, chosen.WaitReady(procs.Timeout))
	requireFile(t, chosen, "/models/a", "kept")
}

func TestInit_ReturnsWhenTheNodeServesWhetherItsClusterIsNewOrNot(t *testing.T) {
	c, err := procs.StartWaiting(procs.Options{Binary: build(t), Dir: t.TempDir(), Nodes: 1, Plain: waitingNodes})
	require.NoError(t, err)
	t.Cleanup(func() { c.Kill() })
	n := c.Nodes[0]
	initThenReady := func() (f api.InitResult) {
		require.True(t, procs.Until(procs.Timeout, func() bool {
			f = api.InitResult{}
			return c.Do(n, "POST", "/cluster/init", nil, "", &f) == nil && len(f.NotJoined) == 0
		}), c.Logs(40))
		resp, err := n.Client().Get(n.Server() + "/readyz")
		require.NoError(t, err)
		defer resp.Body.Close()
		require.Equal(t, http.StatusOK, resp.StatusCode)
		return f
	}
	awaitProbe(t, n, "/readyz", "names no other node")
	id := initThenReady().ClusterID
	require.NoError(t, c.Stop())
	require.NoError(t, n.Start())
	require.Equal(t, api.InitResult{ClusterID: id, Already: true}, initThenReady())
}
