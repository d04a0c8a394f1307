package drill

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/api"
	"tiercel/internal/loadgen"
	"tiercel/tools/procs"
)

// The writes need more than ten seconds on these links, so most content waits longer than any timeout of a peer.
func TestNetwork_FullLinksCostNoCopyNoElectionAndNoLease(t *testing.T) {
	if os.Geteuid() != 0 { // a user namespace grants the right to create networks
		out, err := exec.Command("unshare", "-r", os.Args[0], "-test.run=^"+t.Name()+"$").CombinedOutput()
		require.NoError(t, err, "the drill needs Linux, and root or user namespaces\n%s", out)
		return
	}
	const nodes, copies, megabits = 3, 3, 40
	network, err := procs.NewNetwork(nodes, procs.Path{})
	require.NoError(t, err)
	t.Cleanup(network.Close)
	c := startWithShortLease(t, procs.Options{Nodes: nodes, Network: network})
	ctx, cancel := context.WithTimeout(t.Context(), procs.Timeout)
	defer cancel()
	require.NoError(t, c.WaitCopies(ctx, copies))
	for _, n := range c.Nodes { // opens the volumes for large writes
		_, err := n.Upload(ctx, "/models/first", 1<<20, func() io.Reader { return loadgen.Content(0, 1<<20) })
		require.NoError(t, err)
	}
	kept, early, late := createToken(t, c, "kept"), createToken(t, c, "early"), createToken(t, c, "late")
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
	revokeDuring(t, c, clients.Wait, kept, early)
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
	revokeDuring(t, c, clients.Wait, kept, late)
	term, err := c.Term()
	require.NoError(t, err)
	assert.Equal(t, firstTerm, term, "there was an election\n%s", c.Logs(20))
}

// shortLease ends before the transfers do, so the nodes must renew it over full links.
const shortLease = 8 * time.Second

func startWithShortLease(t *testing.T, o procs.Options) *procs.Cluster {
	c := startCluster(t, o)
	setting := fmt.Sprintf(`{"access":{"lease_seconds":%d}}`, shortLease/time.Second)
	require.NoError(t, c.Do(c.Nodes[0], "PUT", "/cluster/config", http.Header{"If-Match": {"*"}}, setting, nil))
	return c
}

// createToken returns a token that all nodes know.
func createToken(t *testing.T, c *procs.Cluster, name string) (token api.Credential) {
	require.NoError(t, c.Do(c.Nodes[0], "POST", "/tokens", nil, `{"name":"`+name+`","role":"read-only"}`, &token))
	for _, n := range c.Nodes {
		require.NoError(t, c.Do(n, "GET", "/whoami", http.Header{"Authorization": {"Bearer " + token.Token}}, "", nil))
	}
	return token
}

// revokeDuring revokes a token while transfers run. Until they end, all nodes must accept the kept token.
func revokeDuring(t *testing.T, c *procs.Cluster, awaitTransfers func(), kept, leaked api.Credential) {
	const fillTime, interval = 2 * time.Second, 200 * time.Millisecond
	status := func(n *procs.Node, token api.Credential) int {
		<-time.After(interval)
		status, err := c.StatusFor(n, token.Token, "/whoami")
		assert.NoError(t, err)
		return status
	}
	transfers, ended := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() {
		awaitTransfers()
		ended()
	})
	for _, n := range c.Nodes {
		all.Go(func() {
			for ok := true; ok && transfers.Err() == nil; {
				ok = assert.Equal(t, http.StatusOK, status(n, kept), "the lease of %s", n)
			}
		})
	}
	<-time.After(fillTime)
	began := time.Now()
	assert.NoError(t, c.Do(c.Nodes[1], "DELETE", "/tokens/"+leaked.Name, nil, "", nil))
	for _, n := range c.Nodes {
		all.Go(func() {
			last := http.StatusOK
			for last == http.StatusOK && time.Since(began) < shortLease {
				last = status(n, leaked)
			}
			assert.Equal(t, http.StatusUnauthorized, last, "the revoked token on %s", n)
			t.Logf("%s rejects the token after %v; transfers running: %t", n, time.Since(began), transfers.Err() == nil)
		})
	}
}
