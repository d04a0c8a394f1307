package disk

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestScrub_CoversALargeCopyWithinItsPeriod(t *testing.T) {
	const period, life = 200, 5 // seconds
	for name, tc := range map[string]struct {
		sealed, restarts bool
		clockStep        time.Duration
	}{
		"open":                   {},
		"sealed":                 {sealed: true},
		"frequent restarts":      {sealed: true, restarts: true},
		"a clock that goes back": {sealed: true, restarts: true, clockStep: -time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			r := newDisksRig(t)
			last := r.fill(1, 1, 40)
			if tc.sealed {
				require.Nil(t, r.fenceOn(diskA).Error)
			}
			var oldest uint64
			var clock time.Duration
			runPeriod := func() (c *messages.CapacityReport) {
				for range period / life {
					if tc.restarts {
						clock += tc.clockStep
						r.node.SetWallClock(clock)
						r.restart()
					}
					r.configure(&messages.Settings{ScrubBytesPerSecond: 1, ScrubPeriodSeconds: period})
					c = r.after(life * time.Second)
					oldest = max(oldest, c.OldestCheckSeconds)
				}
				return c
			}
			assert.Zero(t, runPeriod().DamagedVolumes)
			require.NoError(t, r.a.FS().Damage("volumes/t1/1.vol", int64(endOf(last))-1))
			assert.EqualValues(t, 1, runPeriod().DamagedVolumes)
			assert.EqualValues(t, 1, runPeriod().DamagedVolumes)
			assert.Less(t, oldest, uint64(period))
			assert.Greater(t, oldest, uint64(period/2), "it reads no faster than it must")
		})
	}
}
