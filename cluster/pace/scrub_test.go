package pace

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestScrub_ReadsFastEnoughForItsPeriod(t *testing.T) {
	const s = time.Second
	for name, tc := range map[string]struct {
		Scrub
		left, want uint64
	}{
		"no period":                  {Scrub{}, 9000, 0},
		"nothing left":               {Scrub{Period: 200 * s}, 0, 0},
		"a new pass":                 {Scrub{Period: 200 * s}, 9000, 101},
		"behind":                     {Scrub{200 * s, 45 * s, 45 * s}, 9000, 201},
		"the previous pass was late": {Scrub{200 * s, 0, 160 * s}, 9000, 301},
		"overdue, with a limit":      {Scrub{200 * s, 0, 900 * s}, 1, 361},
	} {
		assert.Equal(t, tc.want, tc.LeastRate(tc.left, 9000), name)
	}
}

func TestScrub_LimitsTheEffectOfAWrongClock(t *testing.T) {
	s, saved := Scrub{Period: time.Hour}, time.Unix(1e9, 0)
	assert.Equal(t, time.Minute, s.Downtime(saved, saved.Add(time.Minute)))
	assert.Zero(t, s.Downtime(saved, time.Unix(0, 0)))
	assert.Equal(t, time.Hour, s.Downtime(saved, saved.AddDate(50, 0, 0)))
}
