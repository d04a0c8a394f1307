package cli

import (
	"bytes"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBar_ShowsHowFarATransferIs(t *testing.T) {
	var out lockedBuffer
	b := newBar(&out, "storing")
	b.Found(2, 4<<20)
	b.Moved(1 << 20)
	b.Done()
	require.Eventually(t, func() bool {
		return strings.Contains(out.String(), "storing 1/2 files")
	}, time.Minute, time.Millisecond)
	b.Moved(-1 << 20) // an attempt that failed
	b.finish()
	assert.Contains(t, out.String(), "1.0/4.0 MiB")
}

// lockedBuffer is a buffer that a bar may write to while a test reads.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func TestSlowSteps_NamesOnlyThoseThatTakeLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		notes, stderr := io.Pipe()
		step := (&Call{App: &App{Stderr: stderr}}).SlowSteps()
		go func() {
			for doing, takes := range map[string]time.Duration{"slow": 2 * slowStep, "quick": slowStep / 2} {
				step(doing)
				<-time.After(takes) // virtual
			}
			step("last")
			step("")
			<-time.After(2 * slowStep)
			stderr.Close()
		}()
		text, _ := io.ReadAll(notes)
		assert.Equal(t, "tiercel: slow\n", string(text))
	})
}

func TestSlowSteps_AreNotNamedWithQuietOrJSON(t *testing.T) {
	for _, quiet := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			stderr := &lockedBuffer{}
			c := &Call{App: &App{Stderr: stderr}}
			c.Quiet, c.JSON = quiet, !quiet
			c.SlowSteps()("slow")
			<-time.After(2 * slowStep) // virtual
			assert.Empty(t, stderr.String())
		})
	}
}
