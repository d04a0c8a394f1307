package connection

import (
	"net"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/backend"
	"tiercel/httpapi/meters"
)

func TestListener_CancelsAnUploadWhoseClientHasLeft(t *testing.T) {
	t.Parallel()
	below, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	limits := backend.Config{}.WithDefaults()
	ln := NewListener(below, &limits, meters.New(prometheus.NewRegistry()), nil)
	defer ln.Close()
	upload := func() (net.Conn, *Conn) {
		client, err := net.Dial("tcp", ln.Addr().String())
		require.NoError(t, err)
		accepted, err := ln.Accept()
		require.NoError(t, err)
		t.Cleanup(func() { _, _ = client.Close(), accepted.Close() })
		_, err = client.Write([]byte("body"))
		require.NoError(t, err)
		Of(accepted).BeginBody(-1)
		_, err = accepted.Read(make([]byte, 1))
		require.NoError(t, err)
		return client, Of(accepted)
	}
	cancelled := func(c *Conn) bool { return c.Session.Context(t.Context()).Err() != nil }
	_, waiting := upload()
	client, responding := upload()
	responding.EndBody()
	require.NoError(t, client.Close())
	client, abandoned := upload()
	require.NoError(t, client.Close())
	require.False(t, cancelled(waiting) || cancelled(responding) || cancelled(abandoned))

	require.Eventually(t, func() bool {
		ln.Recheck(time.Now())
		return cancelled(abandoned)
	}, 20*time.Second, 10*time.Millisecond)
	require.False(t, cancelled(waiting))
	require.False(t, cancelled(responding))
}
