package tlsbatch

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// socket counts its calls. A read returns all that has arrived and fits.
type socket struct {
	net.Conn
	arrived, sent bytes.Buffer
	reads, writes int
	broken        error
	whenEmpty     func() // called by a read that would wait
}

func (s *socket) Read(p []byte) (int, error) {
	s.reads++
	if s.arrived.Len() == 0 && s.whenEmpty != nil {
		s.whenEmpty()
	}
	return s.arrived.Read(p)
}

func (s *socket) Write(p []byte) (int, error) {
	s.writes++
	if s.broken != nil {
		return 0, s.broken
	}
	return s.sent.Write(p)
}

func (s *socket) Close() error { return nil }

func noise(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// inRecords copies as crypto/tls does.
func inRecords(to io.Writer, from io.Reader) error {
	_, err := io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, RecordBytes))
	return err
}

func TestConn_MovesManyRecordsWithEachCall(t *testing.T) {
	content := noise(1<<20 + 5)
	for limit, calls := range map[int64]int{1: 6, 0: 66} {
		pool := &Pool{Limit: limit}
		s := &socket{}
		c := pool.Wrap(s)
		require.NoError(t, c.Batch(func() error { return inRecords(c, bytes.NewReader(content)) }))
		assert.True(t, bytes.Equal(content, s.sent.Bytes()))
		assert.InDelta(t, calls, s.writes, 2, "writes with %d buffers", limit)

		s.arrived.Write(content)
		s.whenEmpty = func() { assert.Zero(t, pool.held.Load(), "an idle connection holds a buffer") }
		var got bytes.Buffer
		require.NoError(t, inRecords(&got, c))
		assert.True(t, bytes.Equal(content, got.Bytes()))
		assert.Equal(t, calls, s.reads, "reads with %d buffers", limit)
		assert.Zero(t, pool.held.Load())
	}
}

func TestConn_WritesNothingAfterAFailedBatch(t *testing.T) {
	pool := &Pool{Limit: 1}
	s := &socket{broken: errors.New("timeout")}
	c := pool.Wrap(s)
	failure := s.broken
	require.ErrorIs(t, c.Batch(func() error { return inRecords(c, bytes.NewReader(noise(100))) }), failure)
	s.broken = nil
	_, err := c.Write([]byte("alert"))
	require.ErrorIs(t, err, failure)
	assert.Zero(t, s.sent.Len())
	assert.Zero(t, pool.held.Load())
}

func TestConn_CloseReturnsTheBufferOfUnreadBytes(t *testing.T) {
	pool := &Pool{Limit: 1}
	s := &socket{}
	s.arrived.Write(noise(1 << 20))
	c := pool.Wrap(s)
	for range 2 {
		_, err := c.Read(make([]byte, RecordBytes))
		require.NoError(t, err)
	}
	require.EqualValues(t, 1, pool.held.Load())
	require.NoError(t, c.Close())
	assert.Zero(t, pool.held.Load())
}
