package live

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
)

// synctest fails the test if a goroutine is left at its end.
func TestDispatcher_RunsAllWorkAtOnceAndKeepsFewGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d dispatcher
		burst := func() {
			var running atomic.Int32
			release := make(chan struct{})
			for range 2 * maxIdleGoroutines {
				d.Schedule(func() {
					running.Add(1)
					<-release
				})
			}
			synctest.Wait()
			assert.EqualValues(t, 2*maxIdleGoroutines, running.Load())
			close(release)
			synctest.Wait()
		}
		burst()
		burst()
		assert.Len(t, d.idle, maxIdleGoroutines)
		d.stop()
		burst()
	})
}
