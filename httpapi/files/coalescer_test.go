package files

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"tiercel/internal/env"
)

func TestCoalescer_SendsSmallWritesTogetherWithoutWaitingForTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		c, got := NewCoalescer(env.Live{}, w), make([]byte, 10)
		for range 2 {
			io.WriteString(c, "a")
			io.WriteString(c, "b")
			n, _ := r.Read(got)
			require.Equal(t, "ab", string(got[:n]))
			synctest.Wait()
		}
		r.Close()
		io.WriteString(c, "c")
		require.ErrorIs(t, c.Flush(), io.ErrClosedPipe)
	})
}
