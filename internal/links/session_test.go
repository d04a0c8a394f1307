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
