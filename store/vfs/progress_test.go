package vfs

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestProgress_AnOperationStallsOnlyWhileTheDeviceDoesNoWorkThatItCouldWaitFor(t *testing.T) {
	const poll, long = time.Second, longestOperation + time.Second
	for _, c := range []struct {
		name             string
		each             deviceCounters // added for each poll
		age, read, write time.Duration
	}{
		{"hung", deviceCounters{writesInFlight: 1}, time.Minute, time.Minute, time.Minute},
		{"one long sync", deviceCounters{sectorsWritten: 8}, time.Minute, poll, poll},
		{"frozen, and read", deviceCounters{sectorsRead: 8}, time.Minute, poll, time.Minute},
		{"saturated by reads", deviceCounters{sectorsRead: 8, writesInFlight: 1}, time.Minute, poll, poll},
		{"one stuck request", deviceCounters{sectorsWritten: 8}, long, long, long},
	} {
		var n uint64
		m := progressMeter{device: func() deviceCounters {
			n++
			return deviceCounters{n * c.each.sectorsRead, n * c.each.sectorsWritten, c.each.writesInFlight}
		}}
		began := time.Unix(1000, 0)
		for age := time.Duration(0); age < c.age; age += poll {
			m.sample(began.Add(age))
		}
		now := began.Add(c.age)
		assert.Equal(t, c.read, m.sample(now).ReadStall(began, now), c.name)
		assert.Equal(t, c.write, m.sample(now).WriteStall(began, now), c.name)
	}
}
