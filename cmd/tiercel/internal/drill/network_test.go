package drill

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/loadgen"
	"tiercel/internal/procs"
)

// The writes need more than ten seconds on these links, so most content waits longer than any timeout of a peer.
func TestNetwork_FullLinksCostNoCopyAndNoElection(t *testing.T) {
	if os.Geteuid() != 0 { // a user namespace grants the right to create networks
		out, err := exec.Command("unshare", "-r", os.Args[0], "-test.run=^"+t.Name()+"$").CombinedOutput()
		require.NoError(t, err, "the drill needs Linux, and root or user namespaces\n%s", out)
		return
	}
	const nodes, copies, megabits = 3, 3, 40
	network, err := procs.NewNetwork(nodes, procs.Path{})
	require.NoError(t, err)
	t.Cleanup(network.Close)
	c, err := procs.Start(procs.Options{Binary: build(t), Dir: t.TempDir(), Nodes: nodes, Network: network})
	require.NoError(t, err)
	t.Cleanup(c.Kill)
	ctx, cancel := context.WithTimeout(t.Context(), procs.Timeout)
	defer cancel()
	require.NoError(t, c.WaitCopies(ctx, copies))
	for _, n := range c.Nodes { // opens the volumes for large writes
		_, err := n.Upload(ctx, "/models/first", 1<<20, func() io.Reader { return loadgen.Content(0, 1<<20) })
		require.NoError(t, err)
	}
	require.NoError(t, network.Limit(megabits))
	firstTerm, err := c.Term()
	require.NoError(t, err)
	before, err := network.Traffic()
	require.NoError(t, err)

	mebibytes := []int64{17, 9, 9, 2, 2, 2, 2, 2, 2, 1, 1, 1}
	receipts := make([]procs.Receipt, len(mebibytes))
	var clients sync.WaitGroup
	var written int64
	for i, size := range mebibytes {
		size <<= 20
		written += size
		clients.Go(func() {
			r, err := c.Nodes[i%nodes].Upload(ctx, fmt.Sprintf("/models/%d", i), size,
				func() io.Reader { return loadgen.Content(uint64(i), size) })
			if assert.NoError(t, err) {
				assert.Equal(t, copies, r.Tier.Copies, "copies of %s", r.Path)
			}
			receipts[i] = r
		})
	}
	clients.Wait()
	after, err := network.Traffic()
	require.NoError(t, err)
	var received int64 // without the packets that the switch has dropped
	for i := range nodes {
		received += after.Received[i] - before.Received[i]
	}
	ratio := float64(received) / float64(written)
	t.Logf("the nodes received %.2f bytes for each byte written", ratio)
	assert.Greater(t, ratio, float64(copies))
	// TCP's headers, acknowledgements and retransmissions are included.
	assert.Less(t, ratio, copies*1.15, "content was sent twice, or the entry node was not its primary")
	require.False(t, t.Failed(), c.Logs(20))

	for i, r := range receipts {
		clients.Go(func() { assert.NoError(t, c.Nodes[(i+1)%nodes].Download(ctx, r)) })
	}
	clients.Wait()
	term, err := c.Term()
	require.NoError(t, err)
	assert.Equal(t, firstTerm, term, "there was an election\n%s", c.Logs(20))
}
