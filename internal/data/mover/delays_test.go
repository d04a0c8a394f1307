package mover

import (
	"errors"
	"testing"
	"time"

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
