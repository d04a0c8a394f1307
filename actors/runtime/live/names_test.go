package live_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime/live"
	"tiercel/cluster/model"
)

// The certificate is valid for the name, and not for the addresses of the receivers.
func TestResolve_ReachesEveryOtherNodeOfANameAndFollowsChanges(t *testing.T) {
	t.Parallel()
	secrets := fixed(authority(t))
	from := start(t, live.Config{Node: "n-a", RPC: "127.0.0.1:0", TLS: secrets})
	_, port, err := net.SplitHostPort(from.Address())
	require.NoError(t, err)
	var received [3]counting
	for i, ip := range []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"} {
		to := start(t, live.Config{Node: model.NodeID(ip), RPC: ip + ":" + port, TLS: secrets})
		spawn(t, to, "sink", received[i].producer())
	}
	var records atomic.Pointer[[]string]
	var failures atomic.Int64
	from.SetLookupHost(func(_ context.Context, host string) ([]string, error) {
		if host != "localhost" {
			return []string{host}, nil
		}
		if ips := records.Load(); ips != nil {
			return *ips, nil
		}
		failures.Add(1)
		return nil, &net.DNSError{IsTimeout: true}
	})
	name := "localhost:" + port
	sendUntil := func(done func() bool) {
		eventually(t, func() bool {
			for _, address := range from.Resolve(name) {
				send(from, from.PeerAt(address, "sink"), "hello")
			}
			return done()
		})
	}

	records.Store(&[]string{"127.0.0.1", "127.0.0.9", "127.0.0.2", "127.0.0.3"}) // itself and a dead node first
	sendUntil(func() bool { return received[0].words.Load() > 0 && received[1].words.Load() > 0 })
	assert.Len(t, from.Resolve(name), 3, "all but itself")

	records.Store(&[]string{"127.0.0.4"}) // the earlier connections are still open
	sendUntil(func() bool { return received[2].words.Load() > 0 })
	moved := from.Resolve(name)
	assert.Len(t, moved, 1)

	records.Store(nil)
	sendUntil(func() bool { return failures.Load() >= 2 })
	assert.Equal(t, moved, from.Resolve(name), "an outage of DNS keeps the addresses")
}
