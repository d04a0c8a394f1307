package drill

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

// A client times out on a paused node, and then writes the path through another one.
func TestFailover_ANodeThatResumesDropsTheRequestsThatItsClientsHaveAbandoned(t *testing.T) {
	c := cluster(t, 3)
	paused := masterOf(t, c)
	other := c.Nodes[paused.Number()%3]
	require.NotEqual(t, paused, other)
	send := func(timeout time.Duration, via *http.Client, n *procs.Node, method, body string) int {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		req, err := http.NewRequestWithContext(ctx, method, n.URL()+"/files/models/a", strings.NewReader(body))
		require.NoError(t, err)
		if body == "expecting" { // as boto3 does
			req.Header.Set("Expect", "100-continue")
		}
		resp, err := via.Do(req)
		if err != nil {
			return 0
		}
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}

	for _, abandoned := range [][2]string{{"DELETE", ""}, {"PUT", "old"}, {"PUT", "expecting"}} {
		// This leaves an open connection. A paused node could not complete the handshake of a new one.
		via := paused.Client()
		require.Equal(t, http.StatusOK, send(procs.Timeout, via, paused, http.MethodPut, "first")/100*100)
		send(procs.Timeout, via, paused, http.MethodHead, "")
		paused.Pause()
		require.Zero(t, send(3*time.Second, via, paused, abandoned[0], abandoned[1]))
		require.True(t, procs.Until(procs.Timeout, func() bool {
			return send(procs.Timeout, other.Client(), other, http.MethodPut, "newest")/100 == 2
		}))
		paused.Resume()
		require.NoError(t, c.WaitFormed(procs.Timeout))

		// A gateway keeps the writes to a path in order, so this one is answered after the abandoned request.
		fence, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, paused.URL()+"/files/models/a", nil)
		require.NoError(t, err)
		fence.Header.Set("If-Match", `"none"`)
		resp, err := via.Do(fence)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		assert.Equal(t, "newest", tiercel(t, other, "get", "/models/a", "-"), abandoned[0])
	}
}
