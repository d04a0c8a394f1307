package gateway

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/messages"
)

func TestPins_EndWithTheirLeaseAndSoonerIfSpaceIsShort(t *testing.T) {
	for _, c := range []struct {
		idle        time.Duration
		short, kept bool
	}{
		{9 * time.Minute, false, true},
		{11 * time.Minute, false, false},
		{stalledAfter, true, true},
		{stalledAfter + time.Second, true, false},
	} {
		var pins Pins
		made, pin := time.Unix(1000, 0), &messages.ReaderPin{Id: 1, LeaseMs: 600_000}
		require.NoError(t, pins.hold(pin, made))
		require.NoError(t, pins.hold(pin, made.Add(time.Hour)))
		pins.expire(made.Add(time.Hour+c.idle), c.short)
		assert.Equal(t, c.kept, len(pins.byID) == 1, "%+v", c)
	}
}
