package links

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

func TestAdapt_KeepsAPieceToAFewSecondsOfTheLine(t *testing.T) {
	s := &session{
		Service: New(Config{}), row: &messages.LinkRow{Terms: &messages.LinkTerms{Settings: &messages.LinkSettings{}}},
	}
	s.stride.Store(firstStride)
	for _, line := range []struct{ bytesPerSecond, stride uint64 }{
		{100 << 20, 4 << 20}, {128 << 10, 512 << 10}, {1 << 10, 64 << 10},
	} {
		for range 10 {
			s.adapt(s.stride.Load(), time.Duration(s.stride.Load())*time.Second/time.Duration(line.bytesPerSecond))
		}
		assert.Equal(t, line.stride, s.stride.Load())
	}
}

func TestLineIsFull_OnlyIfAHeartbeatTimesOutWhileContentArrives(t *testing.T) {
	s, began := &session{}, time.Unix(1000, 0)
	timedOut := began.Add(heartbeatTimeout)
	assert.False(t, s.lineIsFull(began, timedOut), "an idle link")
	s.carriedAt.Store(new(began.Add(time.Second)))
	assert.False(t, s.lineIsFull(began, began.Add(2*time.Second)), "another error")
	assert.False(t, s.lineIsFull(began, timedOut), "a cut")
	s.carriedAt.Store(new(timedOut.Add(-slowPiece)))
	assert.True(t, s.lineIsFull(began, timedOut))
}

func TestHeldPause_IsShortAfterProgress(t *testing.T) {
	l := &sender{}
	l.sent.Store(true)
	assert.Equal(t, minHeldPause, l.heldPause(18*time.Second))
	assert.Equal(t, 3*time.Minute, l.heldPause(18*time.Second))
}
