package connection

import (
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"tiercel/cluster/pace"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/meters"
)

// The kernel wakes who waits to write once a third of its buffer is free: until then
// the client takes bytes and no write gets on.
func TestConn_BytesTakenOutOfWhatTheKernelHoldsAreProgress(t *testing.T) {
	t.Parallel()
	const stall = 2 * time.Second
	for _, taking := range []bool{true, false} {
		t.Run(fmt.Sprintf("taking=%v", taking), func(t *testing.T) {
			t.Parallel()
			write := func() error { return writeToFull(t, stall, taking) }
			if taking {
				fixtures.Patiently(t, write)
			} else {
				assert.ErrorIs(t, write(), os.ErrDeadlineExceeded)
			}
		})
	}
}

// writeToFull writes to a connection whose kernel buffer is full. The client keeps reading if taking is true.
func writeToFull(t *testing.T, stall time.Duration, taking bool) error {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	defer client.Close()
	below, err := ln.Accept()
	require.NoError(t, err)
	defer below.Close()
	// Until it takes nothing, not even a byte, and that more than once: a deadline that
	// passes before the write has begun looks the same.
	for refused := 0; refused < 3; refused++ {
		require.NoError(t, below.SetWriteDeadline(time.Now().Add(100*time.Millisecond)))
		n, err := below.Write(make([]byte, 16<<20))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		if n > 0 {
			refused = -1
		}
	}

	limits := backend.Config{StallTimeout: stall, MinBytesPerSecond: 1}.WithDefaults()
	own := &Conn{Conn: below, owner: NewListener(nil, &limits, meters.New(prometheus.NewRegistry()), nil)}
	// A full socket can take a few more bytes later, for example after a window probe. It never takes this many.
	content := make([]byte, 64<<20)
	if taking {
		content = content[:10]
		// Once the write waits; far less than a third in the time it is given.
		go func() {
			for err := error(nil); err == nil; { // until the connection is closed
				<-time.After(500 * time.Millisecond)
				_, err = io.CopyN(io.Discard, client, 64<<10)
			}
		}()
	}
	n, err := own.Write(content)
	if err == nil {
		assert.Len(t, content, n)
	}
	return err
}

func TestPacer_CountsADownloadAndLiftsItsLimitAtTheNextResponse(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	below, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	defer below.Close()
	limit := func() (rate int) {
		withSocket(below, func(fd int) { rate, _ = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MAX_PACING_RATE) })
		return rate
	}
	d, unlimited := &download{conn: &Conn{Conn: below}}, limit()
	new(Pacer).track(d.conn)
	d.setLimit(1 << 20)
	_, err = below.Write([]byte("content"))
	require.NoError(t, err)

	var egress pace.Egress
	d.sample(&egress)
	assert.Equal(t, 1<<20, limit())
	d.conn.BeginRequest(time.Now())
	d.sample(&egress)
	assert.Equal(t, unlimited, limit())
	assert.Equal(t, 1, egress.Downloads)
}

func TestWindows_LimitAnActiveConnectionAndReleaseAnIdleOrClosedOne(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	defer client.Close()
	below, err := ln.Accept()
	require.NoError(t, err)
	window := func() (bytes int) {
		withSocket(below, func(fd int) { bytes, _ = unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_WINDOW_CLAMP) })
		return bytes
	}
	var rule pace.Windows
	f, block := &inflow{conn: below}, make([]byte, 2*trickleBytes)
	sample := func() bool { return len(adjustWindows(&rule, []*inflow{f}, pace.WindowsEvery)) > 0 }
	for range 2 * idleSamples {
		for _, pair := range [][2]net.Conn{{client, below}, {below, client}} { // the echo measures the round trip
			_, err = pair[0].Write(block)
			require.NoError(t, err)
			_, err = io.ReadFull(pair[1], block)
			require.NoError(t, err)
		}
		require.True(t, sample())
	}
	assert.Equal(t, f.limit, window())
	for range idleSamples - 1 {
		require.True(t, sample())
	}
	assert.False(t, sample())
	assert.Equal(t, 1<<30, window())
	require.NoError(t, below.Close())
	assert.False(t, sample())
}
