package live_test

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime/live"
)

// openJoins treats every client as one that joins.
type openJoins struct {
	config *tls.Config
	serve  func(net.Conn)
}

func (j openJoins) JoinTLS(*tls.ClientHelloInfo) *tls.Config { return j.config }
func (j openJoins) ServeJoin(conn net.Conn)                  { j.serve(conn) }

// startJoins returns a function that connects from an IP address without a certificate.
func startJoins(t *testing.T, serve func(net.Conn)) func(from string) *tls.Conn {
	ours := authority(t)
	n := start(t, live.Config{
		Node: "n-a", RPC: "127.0.0.1:0", TLS: fixed(ours),
		Joins: openJoins{&tls.Config{Certificates: ours.Certificates}, serve},
	})
	return func(from string) *tls.Conn {
		raw, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}).Dial("tcp", n.Address())
		require.NoError(t, err)
		t.Cleanup(func() { _ = raw.Close() })
		require.NoError(t, raw.SetDeadline(time.Now().Add(waitTimeout)))
		return tls.Client(raw, &tls.Config{RootCAs: ours.RootCAs, ServerName: "127.0.0.1", NextProtos: []string{"h2"}})
	}
}

func TestJoins_AClientWithoutACertificateReachesNothingElse(t *testing.T) {
	conn := startJoins(t, func(c net.Conn) { _, _ = io.CopyN(c, c, 4) })("127.0.0.1")
	_, err := io.WriteString(conn, "joinPRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
	require.NoError(t, err)
	received, _ := io.ReadAll(conn)
	assert.Equal(t, "join", string(received), "gRPC would send its settings")
}

func TestJoins_TheBytesOfAClientAreLimited(t *testing.T) {
	read := make(chan int64, 1)
	conn := startJoins(t, func(c net.Conn) {
		n, _ := io.CopyN(io.Discard, c, 1<<20)
		read <- n
	})("127.0.0.1")
	require.NoError(t, conn.Handshake())
	_, _ = conn.Write(make([]byte, 1<<20))
	assert.Less(t, <-read, int64(128<<10))
}

func TestUnverified_AFloodEvictsOnlyItsOwnConnections(t *testing.T) {
	dial := startJoins(t, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) })
	slowPeer, oldest := dial("127.0.0.1"), dial("127.0.73.1")
	require.NoError(t, oldest.Handshake())
	for range 520 {
		dial("127.0.73.1")
	}
	_, err := oldest.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	assert.NoError(t, slowPeer.Handshake(), "a timeout would have ended this connection first")
	assert.NoError(t, dial("127.0.73.1").Handshake(), "a peer behind the same NAT")
}
