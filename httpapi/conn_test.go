package httpapi

import (
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
)

// silentConn is a client that neither sends nor takes anything. Its deadlines pass at once, and
// after some of them it is closed.
type silentConn struct {
	net.Conn
	waits []time.Duration // what each deadline gave the client
}

func (c *silentConn) Read([]byte) (int, error) {
	if len(c.waits) == 4 {
		return 0, net.ErrClosed
	}
	return 0, os.ErrDeadlineExceeded
}

func (c *silentConn) Write(p []byte) (int, error) { return c.Read(p) }

func (c *silentConn) SetReadDeadline(t time.Time) error {
	c.waits = append(c.waits, time.Until(t))
	return nil
}

func (c *silentConn) SetWriteDeadline(t time.Time) error { return c.SetReadDeadline(t) }

// What a client holds may become short at any time after its grace. Looking at it only once in
// each further grace would give back memory in rounds of that length.
func TestConn_AClientThatHasPausedForItsGraceIsLookedAtOften(t *testing.T) {
	for name, transfer := range map[string]func(*conn) (int, error){
		"upload":   func(c *conn) (int, error) { return c.Read(make([]byte, 1)) },
		"download": func(c *conn) (int, error) { return c.Write(make([]byte, 1)) },
	} {
		t.Run(name, func(t *testing.T) {
			limits := Config{CrowdedStallTimeout: time.Hour, StallTimeout: 24 * time.Hour}.withDefaults()
			below := &silentConn{}
			own := &conn{
				Conn: below, owner: newListener(nil, &limits, newMetrics(prometheus.NewRegistry()), nil), pacing: true,
			}
			_, err := transfer(own)
			assert.ErrorIs(t, err, net.ErrClosed)
			assert.Greater(t, below.waits[0], 30*time.Minute)
			for _, again := range below.waits[1:] {
				assert.LessOrEqual(t, again, 2*shortageCheck)
			}
		})
	}
}

// scriptedConn takes writes as its script says, and everything after that.
type scriptedConn struct {
	net.Conn
	takes   []int // bytes that each write takes before its deadline passes
	written strings.Builder
	armed   int
}

func (c *scriptedConn) SetWriteDeadline(time.Time) error { c.armed++; return nil }

func (c *scriptedConn) Write(p []byte) (int, error) {
	if len(c.takes) == 0 {
		return c.written.Write(p)
	}
	n := min(c.takes[0], len(p))
	c.takes = c.takes[1:]
	c.written.Write(p[:n])
	return n, os.ErrDeadlineExceeded
}

func always() bool { return true }

func TestConn_AWriteThatMadeProgressBeforeItsDeadlineGoesOn(t *testing.T) {
	const text = "0123456789"
	for _, c := range []struct {
		name    string
		takes   []int
		limits  Config
		written string
		cut     bool
	}{
		{"no deadline passes", nil, Config{}, text, false},
		{"progress each time", []int{3, 1, 2}, Config{}, text, false},
		{"a pause", []int{0, 3, 0, 0}, Config{}, text, false},
		{"a stall", []int{0}, Config{StallTimeout: 1}, "", true},
		{"progress, then a stall", []int{3, 0}, Config{StallTimeout: 1}, "012", true},
		{"a pause that others have no time for", []int{3, 0},
			Config{CrowdedStallTimeout: 1, Crowded: always}, "012", true},
		{"progress below the minimum rate", []int{3}, Config{RateGrace: 1, MinBytesPerSecond: 1 << 60}, text, false},
		{"the same while others wait", []int{3},
			Config{RateGrace: 1, MinBytesPerSecond: 1 << 60, Crowded: always}, "012", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			limits := c.limits.withDefaults()
			below := &scriptedConn{takes: c.takes}
			own := &conn{Conn: below, owner: newListener(nil, &limits, newMetrics(prometheus.NewRegistry()), nil)}
			n, err := own.Write([]byte(text))
			assert.Equal(t, c.written, below.written.String())
			assert.Equal(t, len(c.written), n)
			assert.Equal(t, c.cut, err != nil, "%v", err)
		})
	}
}

func TestConn_ASteadyTransferRarelySetsItsDeadline(t *testing.T) {
	limits := Config{}.withDefaults()
	below := &scriptedConn{}
	own := &conn{Conn: below, owner: newListener(nil, &limits, newMetrics(prometheus.NewRegistry()), nil)}
	for range 1000 {
		_, err := own.Write([]byte("x"))
		assert.NoError(t, err)
	}
	assert.Equal(t, 1, below.armed)
}

func TestBody_HoldsItsReaderToTheDeclaredLength(t *testing.T) {
	for _, c := range []struct {
		declared int64
		sent     string
		err      error
	}{
		{5, "hello", nil},
		{0, "", nil},
		{-1, "hello", nil},
		{6, "hello", io.ErrUnexpectedEOF},
		{1, "", io.ErrUnexpectedEOF},
	} {
		b := &body{from: strings.NewReader(c.sent), size: c.declared}
		got, err := io.ReadAll(b)
		assert.Equal(t, c.err, err)
		assert.Equal(t, c.sent, string(got))
		b.close()
		assert.Equal(t, c.err == nil, b.whole)
		assert.Equal(t, c.err == nil, b.failure() == nil)
	}
}
