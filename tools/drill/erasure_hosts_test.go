package drill

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

// startCodedHosts stores 24 MiB as 4+2 on six hosts.
func startCodedHosts(t *testing.T, args ...string) *healing {
	c := startCluster(t, procs.Options{Nodes: 6, Args: append(args, noReadCache)})
	h := &healing{t: t, c: c, via: c.Nodes[0], sums: map[string][32]byte{}}
	require.NoError(t, c.Do(h.via, http.MethodPut, "/encoding", http.Header{"Content-Type": {"application/json"}},
		`{"prefix":"/models/","erasure":"4+2"}`, nil))
	for i, dir := range []string{"models/a", "models/b", "models/c"} {
		h.via = c.Nodes[2-i]
		h.fillIn(1, dir)
	}
	h.until("1.5 bytes on disk for each byte", procs.Timeout, func() bool { return h.overhead(c.Nodes...) < 1.55 })
	return h
}

// overhead returns the bytes in the volumes of nodes for each byte of content.
func (h *healing) overhead(nodes ...*procs.Node) (sum float64) {
	for _, n := range nodes {
		for _, name := range volumeFiles(n, "t1/*.vol") {
			if info, err := os.Stat(name); err == nil {
				sum += float64(info.Size()) / float64(h.bytes)
			}
		}
	}
	return sum
}

// without calls f with a running node while the others are killed.
func (h *healing) without(f func(*procs.Node), down ...*procs.Node) {
	for _, n := range down {
		n.Kill()
	}
	f(h.c.Nodes[slices.IndexFunc(h.c.Nodes, (*procs.Node).Running)])
	for _, n := range down {
		require.NoError(h.t, n.Start())
	}
	require.NoError(h.t, h.c.WaitFormed(procs.Timeout))
}

func TestErasure_AnyTwoHostsMayBeLostAndThreeGiveAnError(t *testing.T) {
	h := startCodedHosts(t)
	for i, a := range h.c.Nodes {
		for _, b := range h.c.Nodes[:i] {
			h.without(func(n *procs.Node) { h.readAll(n, nil) }, a, b)
		}
	}
	h.without(func(n *procs.Node) {
		for _, path := range []string{"/files/models/a/big-0?receipt", "/cluster/status"} {
			h.until(path+" to count the lost host", time.Minute, func() bool { // it is unreachable only after 150 s
				var answer json.RawMessage
				return h.c.Get(n, path, &answer) == nil && bytes.Contains(answer, []byte(`"4+2","survives_losses":1`))
			})
		}
	}, h.c.Nodes[5])
	three := slices.Clone(h.c.Nodes) // with the one node that does not vote, so that a majority remains
	worker := slices.IndexFunc(three, func(n *procs.Node) bool { return h.worker(n).Role == "none" })
	three[worker], three[5] = three[5], three[worker]
	h.without(func(n *procs.Node) {
		for path := range h.sums {
			resp, err := patient(n).Get(n.URL() + "/files" + path)
			require.NoError(t, err)
			text, _ := io.ReadAll(resp.Body)
			require.NoError(t, resp.Body.Close())
			require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode)
			require.Contains(t, string(text), "needs 4 of its 6 fragments")
		}
	}, three[3:]...)
	h.readAll(h.via, nil)
}

func TestErasure_ASeventhHostRebuildsALostOne(t *testing.T) {
	h := startCodedHosts(t, "--heartbeat-interval", "1s")
	h.configure(`{"rebalance":{"automatic":false},"compaction":{"merge_below_bytes":0}}`)
	late, err := h.c.Add()
	require.NoError(t, err)
	require.NoError(t, late.WaitReady(procs.Timeout))
	h.c.Nodes[5].Kill()
	h.until("the rebuild", procs.Timeout, func() bool { return h.overhead(late) >= 0.25 && h.quiet() })
	require.Less(t, h.overhead(h.c.Nodes[:5]...)+h.overhead(late), 1.55)
	h.until("its vote to be replaced", procs.Timeout, func() bool { return h.worker(h.c.Nodes[5]).Role == "none" })
	h.c.Nodes[4].Kill()
	h.c.Nodes[3].Kill()
	h.readAll(h.via, nil)
}
