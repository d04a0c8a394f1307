package disk

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestSyncs_TellHowSlowTheDiskIsAndNotHowMuchIsWritten(t *testing.T) {
	const ms = time.Millisecond
	var s syncs
	median, probe := s.report()
	assert.Zero(t, median)
	assert.True(t, probe, "nothing is known yet")
	for range syncReports {
		assert.Zero(t, median, "one measurement says nothing")
		s.add(2*ms, 0)
		s.add(4*ms, 0)
		median, probe = s.report()
		assert.False(t, probe)
	}
	assert.Equal(t, 3*ms, median)
	for range syncReports {
		s.add(130*ms, 8<<20)
		median, _ = s.report()
	}
	assert.Equal(t, 5*ms, median, "8 MiB take 125 ms on an ordinary disk")

	for range 3 {
		s.add(2*ms, 0)
		s.report()
	}
	s.add(time.Second, 0)
	median, _ = s.report()
	assert.Less(t, median, 6*ms, "one slow moment says nothing")
	_, probe = s.report()
	assert.True(t, probe, "but an idle disk is watched after it")

	for range syncReports {
		s.add(100*ms, 0)
		median, _ = s.report()
	}
	assert.Equal(t, 100*ms, median)
	for range syncReports {
		_, probe = s.report()
		assert.True(t, probe, "it gets no content, and has to show that it is fast again")
		s.add(ms, 0)
		median, _ = s.report()
	}
	assert.Equal(t, ms, median)
	for i := range idleReports {
		_, probe = s.report()
		assert.Equal(t, i == idleReports-1, probe, "an idle disk that was fast is left alone for a while")
	}
}
