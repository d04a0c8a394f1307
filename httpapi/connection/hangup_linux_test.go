package connection

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/backend"
	"tiercel/httpapi/meters"
)

func TestConn_HasLeftIfItIsClosedAndItsRequestMayBeOld(t *testing.T) {
	t.Parallel()
	below, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	limits := backend.Config{}.WithDefaults()
	ln := NewListener(below, &limits, meters.New(prometheus.NewRegistry()), nil)
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	accepted, err := ln.Accept()
	require.NoError(t, err)
	defer accepted.Close()
	c := Of(accepted)
	c.BeginRequest(time.Now().Add(-hangUpGrace))
	require.False(t, c.Left())
	require.NoError(t, client.Close())
	require.Eventually(t, c.Left, 20*time.Second, time.Millisecond)

	young := time.Now().Add(time.Hour) // however slowly this test runs
	c.Continued = true
	c.BeginRequest(young)
	require.True(t, c.Left(), "the time before 100 Continue counts")
	c.BeginRequest(young)
	require.False(t, c.Left(), "it may have closed only its sending side")
	limits.TLS = &tls.Config{}
	require.True(t, c.Left())
}

func TestPauses_PrecedeTheRequestsThatMayHaveWaitedInTheirSockets(t *testing.T) {
	const s = time.Second
	var p pauses
	require.False(t, p.precede(9*s, 9*s, s), "nothing checks yet")
	p.note(10*s, s)
	p.note(11*s, s)
	require.False(t, p.precede(12*s, 12*s, s))
	require.True(t, p.precede(30*s, 30*s, s), "the request runs before the next check")
	p.note(30*s, s)
	require.True(t, p.precede(31*s, 31*s, s))
	p.note(31*s, s)
	require.False(t, p.precede(32*s, 32*s, s))
}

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
