package connection

import (
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"

	"tiercel/httpapi/backend"
	"tiercel/httpapi/meters"
)

// silentConn is a client that neither writes nor reads. Its deadlines expire immediately, and it is closed after
// several expirations.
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
	for name, transfer := range map[string]func(*Conn) (int, error){
		"upload":   func(c *Conn) (int, error) { return c.Read(make([]byte, 1)) },
		"download": func(c *Conn) (int, error) { return c.Write(make([]byte, 1)) },
	} {
		t.Run(name, func(t *testing.T) {
			limits := backend.Config{CrowdedStallTimeout: time.Hour, StallTimeout: 24 * time.Hour}.WithDefaults()
			below := &silentConn{}
			own := &Conn{
				Conn: below, owner: NewListener(nil, &limits, meters.New(prometheus.NewRegistry()), nil), pacing: true,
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
		limits  backend.Config
		written string
		cut     bool
	}{
		{"no deadline passes", nil, backend.Config{}, text, false},
		{"progress each time", []int{3, 1, 2}, backend.Config{}, text, false},
		{"a pause", []int{0, 3, 0, 0}, backend.Config{}, text, false},
		{"a stall", []int{0}, backend.Config{StallTimeout: 1}, "", true},
		{"progress, then a stall", []int{3, 0}, backend.Config{StallTimeout: 1}, "012", true},
		{"a pause that others have no time for", []int{3, 0},
			backend.Config{CrowdedStallTimeout: 1, Crowded: always}, "012", true},
		{"progress below the minimum rate", []int{3}, backend.Config{RateGrace: 1, MinBytesPerSecond: 1 << 60}, text,
			false},
		{"the same while others wait", []int{3},
			backend.Config{RateGrace: 1, MinBytesPerSecond: 1 << 60, Crowded: always}, "012", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			limits := c.limits.WithDefaults()
			below := &scriptedConn{takes: c.takes}
			own := &Conn{Conn: below, owner: NewListener(nil, &limits, meters.New(prometheus.NewRegistry()), nil)}
			n, err := own.Write([]byte(text))
			assert.Equal(t, c.written, below.written.String())
			assert.Equal(t, len(c.written), n)
			assert.Equal(t, c.cut, err != nil, "%v", err)
		})
	}
}

func TestConn_ASteadyTransferRarelySetsItsDeadline(t *testing.T) {
	limits := backend.Config{}.WithDefaults()
	below := &scriptedConn{}
	own := &Conn{Conn: below, owner: NewListener(nil, &limits, meters.New(prometheus.NewRegistry()), nil)}
	for range 1000 {
		_, err := own.Write([]byte("x"))
		assert.NoError(t, err)
	}
	assert.Equal(t, 1, below.armed)
}

func TestAddresses_OfOneIPv6NetworkCountAsOne(t *testing.T) {
	key := func(ip string) Source { return SourceOf(&net.TCPAddr{IP: net.ParseIP(ip), Port: 1}) }
	assert.Equal(t, key("2001:db8::1"), key("2001:db8::ffff:2"))
	assert.NotEqual(t, key("2001:db8::1"), key("2001:db8:0:1::1"))
	assert.NotEqual(t, key("10.0.0.1"), key("10.0.0.2"))
	assert.Equal(t, key("10.0.0.1"), key("::ffff:10.0.0.1"))
	assert.False(t, SourceOf(&net.UnixAddr{}).Addr.IsValid())
}
