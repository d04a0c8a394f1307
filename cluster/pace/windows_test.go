package pace

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// ingress is a fluid model of equal connections into a node. Without a limit they fill the link's buffer.
type ingress struct {
	Windows
	capacity     float64 // bytes per second that TCP gets
	connections  int
	roundTrip    time.Duration
	foreignQueue time.Duration // that other traffic keeps
}

// run returns the mean use of the capacity, and the 99th percentile of the queue that the connections cause.
func (l *ingress) run(d time.Duration) (use float64, queue time.Duration) {
	const buffer = 50 * time.Millisecond
	queues := make([]time.Duration, d/WindowsEvery)
	for i := range queues {
		rate, path := l.capacity, l.roundTrip+l.foreignQueue
		queues[i] = buffer
		if inFlight := float64(l.connections * l.Limit(l.roundTrip, 0, 1448)); inFlight > 0 {
			rate = min(rate, inFlight/path.Seconds())
			queues[i] = min(buffer, time.Duration(inFlight/rate*float64(time.Second))-path)
		}
		l.Windows = l.Next(slices.Repeat([]float64{rate / float64(l.connections)}, l.connections),
			rate/float64(l.connections))
		use += rate / l.capacity / float64(len(queues))
	}
	slices.Sort(queues)
	return use, queues[len(queues)*99/100]
}

func TestWindows_KeepALinkFullWithAShortQueue(t *testing.T) {
	for _, capacity := range []float64{125e6, 12.5e9} {
		for _, connections := range []int{1, 5, 20} {
			for _, roundTrip := range []time.Duration{50 * time.Microsecond, 8 * time.Millisecond} {
				l := ingress{capacity: capacity, connections: connections, roundTrip: roundTrip}
				use, queue := l.run(3 * time.Minute)
				assert.Greater(t, use, 0.99, "%+v", l)
				assert.Less(t, queue, 4*time.Millisecond, "%+v", l)
			}
		}
	}
}

func TestWindows_DoNotStarveBehindTheQueueOfOtherTraffic(t *testing.T) {
	for foreign := time.Millisecond; foreign < 200*time.Millisecond; foreign += foreign / 4 {
		l := ingress{capacity: 1e9, connections: 4, foreignQueue: foreign}
		use, _ := l.run(5 * time.Minute)
		assert.Greater(t, use, 0.75, "behind %v", foreign)
	}
}

func TestWindows_FollowTheCapacity(t *testing.T) {
	l := ingress{capacity: 10e6, connections: 4, roundTrip: 200 * time.Microsecond}
	l.run(10 * time.Second)
	l.capacity = 1e9
	use, _ := l.run(2 * time.Second)
	assert.Greater(t, use, 0.9)
	l.capacity = 100e6
	l.run(time.Minute)
	_, queue := l.run(time.Minute)
	assert.Less(t, queue, 4*time.Millisecond)
}

func TestWindows_Limit(t *testing.T) {
	var w Windows
	assert.Zero(t, w.Next(nil, 0).Next([]float64{0}, 0).Limit(0, 0, 1448), "nothing was measured")
	for range 100 {
		w = w.Next([]float64{10e6, 1e3, 0}, 0)
	}
	assert.InEpsilon(t, 10e6*targetQueue.Seconds(), w.Limit(0, 0, 1448), 0.01, "idle connections take no share")
	assert.InEpsilon(t, 10e6/2*0.05, w.Limit(0, 50*time.Millisecond, 1448), 0.01, "a queue on its own path")
	assert.Equal(t, minSegments*8948, w.Limit(0, 0, 8948), "jumbo frames")
	assert.Zero(t, w.Limit(20*time.Millisecond, 0, 1448), "a distant peer")
}

// The fragments of a coded part fill the node's outgoing queue for a moment, which delays its acknowledgements.
func TestWindows_DoNotSlowALoneClientBehindBursts(t *testing.T) {
	l, use := ingress{capacity: 25e6, connections: 1, roundTrip: 50 * time.Microsecond}, 0.0
	const samples = 600
	for i := range samples {
		l.foreignQueue = []time.Duration{0, 0, 0, 0, 0, 7 * time.Millisecond}[i%6]
		sample, _ := l.run(WindowsEvery)
		use += sample / samples
	}
	assert.Greater(t, use, 0.98)
}
