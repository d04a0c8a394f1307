package drill

import (
	"bytes"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/tools/procs"
)

// Three nodes come back with other addresses, and two of them with each other's, as after a
// power cut where addresses are given out anew. With IPv6 where the machine has it.
func TestMoves_AClusterServesAgainAfterItsNodesCameBackWithOtherAddresses(t *testing.T) {
	ips := []string{"127.0.0.1"}
	if l, err := net.Listen("tcp", "[::1]:0"); err == nil {
		_ = l.Close() // only whether it can be had was asked
		ips = append(ips, "::1")
	}
	for _, ip := range ips {
		t.Run(ip, func(t *testing.T) {
			c := startCluster(t, procs.Options{
				Nodes: 3, IP: ip, Args: []string{"--heartbeat-interval", "500ms"},
			})
			l := procs.StartLoad(c, 4, 1)
			require.True(t, procs.Until(procs.Timeout, func() bool { return l.Acknowledged.Load() > 50 }))
			restart := func(what string, nodes ...*procs.Node) {
				for _, n := range nodes {
					n.JoinAll = true
					require.NoError(t, n.Start())
				}
				require.NoError(t, c.WaitFormed(procs.Timeout), "%s: %s", what, c.Logs(40))
				before := l.Acknowledged.Load()
				require.True(t, procs.Until(procs.Timeout, func() bool { return l.Acknowledged.Load() > before+50 }),
					"%s: writes continue", what)
			}
			c.Kill()
			require.NoError(t, procs.Move(c.Nodes...))
			restart("all moved", c.Nodes...)

			a, b := c.Nodes[0], c.Nodes[1]
			a.Kill()
			b.Kill()
			a.RPC, b.RPC = b.RPC, a.RPC
			restart("two have swapped their addresses", a, b)
			requireConverged(t, c, l)

			out := statusWithMaster(t, c.Nodes[2])
			assert.Contains(t, out, masterOf(t, c).RPC, "the master is named with the address that it has now")
		})
	}
}

// statusWithMaster returns the output of 'tiercel status'. It waits out an election, during which the command fails.
func statusWithMaster(t *testing.T, n *procs.Node) string {
	t.Helper()
	var out []byte
	var err error
	procs.Until(procs.Timeout, func() bool {
		out, err = n.Command("status").CombinedOutput()
		return !bytes.Contains(out, []byte("no_master"))
	})
	require.NoError(t, err, "%s", out)
	return string(out)
}
