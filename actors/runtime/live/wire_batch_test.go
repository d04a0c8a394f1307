package live

import (
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// recordedWrites is a connection that keeps its writes, and returns err for them.
type recordedWrites struct {
	net.Conn
	writes []string
	err    error
}

func (c *recordedWrites) Write(p []byte) (int, error) {
	c.writes = append(c.writes, string(p))
	return len(p), c.err
}

func TestBatchedConn_JoinsOnlyTheWritesOfABatch(t *testing.T) {
	raw := &recordedWrites{}
	c := &batchedConn{Conn: raw}
	write := func() error {
		_, err := (&net.Buffers{[]byte("a"), []byte("b")}).WriteTo(c)
		return err
	}
	require.NoError(t, c.batch(write))
	require.NoError(t, write())
	assert.Equal(t, []string{"ab", "a", "b"}, raw.writes)
	raw.err = assert.AnError
	assert.ErrorIs(t, c.batch(write), raw.err)
}
