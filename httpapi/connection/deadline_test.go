package connection

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/httpapi/backend"
	"tiercel/httpapi/meters"
)

// deadlineConn records the deadline of its last read.
type deadlineConn struct {
	silentConn
	deadline, ofRead time.Time
	changes          int
}

func (c *deadlineConn) SetReadDeadline(t time.Time) error {
	c.deadline = t
	c.changes++
	return nil
}

func (c *deadlineConn) Read(p []byte) (int, error) {
	c.ofRead = c.deadline
	return len(p), nil
}

func TestConn_AReadHasTheLastDeadlineWithinTheSlack(t *testing.T) {
	limits, below := backend.Config{}.WithDefaults(), &deadlineConn{}
	own := &Conn{Conn: below, owner: NewListener(nil, &limits, meters.New(prometheus.NewRegistry()), nil)}
	read := func(deadlines ...time.Time) (changes int) {
		t.Helper()
		before := below.changes
		for _, deadline := range deadlines {
			require.NoError(t, own.SetReadDeadline(deadline))
		}
		_, err := own.Read(make([]byte, 1))
		require.NoError(t, err)
		return below.changes - before
	}
	expect := func(changes int, deadlines ...time.Time) {
		t.Helper()
		assert.Equal(t, changes, read(deadlines...))
		last := deadlines[len(deadlines)-1]
		assert.WithinRange(t, below.ofRead, last, last.Add(deadlineSlack))
		assert.Equal(t, last.IsZero(), below.ofRead.IsZero())
	}
	header, idle := time.Now().Add(time.Hour), time.Now().Add(2*time.Hour)

	expect(1, idle)
	expect(0, header, idle.Add(deadlineSlack)) // the next request of a busy connection
	expect(1, header, idle.Add(deadlineSlack+1))
	expect(1, header) // which arrives in pieces
	assert.Zero(t, read())
	expect(1, time.Time{})
	expect(1, idle)

	// A body has its own deadlines. Neither does that of the header return, nor is that of the idle time still set.
	require.NoError(t, own.SetReadDeadline(header))
	own.BeginBody(2)
	read()
	own.EndBody()
	assert.Zero(t, read())
	expect(1, idle)
}
