package mover

import (
	"errors"
	"testing"
	"time"

	"tiercel/cluster/model"

	"github.com/stretchr/testify/require"
)

func TestDelays_AFileThatAlwaysFailsIsRetriedRarely(t *testing.T) {
	var d delays
	now, attempts, damaged := time.Unix(0, 0), 0, errors.New("damaged")
	for end := now.Add(24 * time.Hour); now.Before(end); now = now.Add(maxPause) {
		err := d.try(fileID{path: "/a"}, func() time.Time { return now }, func() error {
			now, attempts = now.Add(time.Minute), attempts+1
			return damaged
		})
		require.ErrorIs(t, err, damaged)
		d.endPass()
	}
	require.InDelta(t, 20, attempts, 2)
}

func TestDelays_ApplyOnlyToAFileThatIsStillDueAndUnchanged(t *testing.T) {
	for name, c := range map[string]struct {
		err              error
		passes, attempts int
	}{
		"damaged":            {errors.New("damaged"), 1, 1},
		"not due for a pass": {errors.New("damaged"), 2, 2},
		"replaced":           {model.Errorf(model.CodeConflict, "move", "replaced"), 1, 2},
	} {
		var d delays
		now, attempts := time.Unix(0, 0), 0
		for range 2 {
			_ = d.try(fileID{}, func() time.Time { return now }, func() error {
				now, attempts = now.Add(time.Minute), attempts+1
				return c.err
			})
			for range c.passes {
				d.endPass()
			}
		}
		require.Equal(t, c.attempts, attempts, name)
	}
}
