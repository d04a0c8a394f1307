package edge

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/pace"
)

func TestPut_ReportsWhereItWaits(t *testing.T) {
	for want, load := range map[pace.Resource]struct {
		memory int64
		sizes  []int
	}{
		pace.UploadWindow: {256 * mib, []int{48 * mib}},
		pace.UploadTurn:   {256 * mib, []int{9 * mib, 9 * mib}},
		pace.BodyMemory:   {0, []int{48 * mib}},
	} {
		synctest.Test(t, func(t *testing.T) {
			g, c := newBusyGateway(load.memory)
			waited := map[pace.Resource]time.Duration{}
			c.cfg.Waits = func(r pace.Resource, d time.Duration) {
				g.mu.Lock()
				defer g.mu.Unlock()
				waited[r] += d
			}
			var writers sync.WaitGroup
			for _, size := range load.sizes {
				writers.Go(func() { assert.NoError(t, upload(t, c, make([]byte, size))) })
				synctest.Wait()
			}
			time.AfterFunc(time.Second, func() { close(g.proceed) })
			writers.Wait()
			assert.Equal(t, map[pace.Resource]time.Duration{want: time.Second}, waited)
		})
	}
}
