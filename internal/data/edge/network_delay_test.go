package edge

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/reads"
	"tiercel/internal/data/edge/fetch"
)

const longTrip = 20 * time.Millisecond

// lengthen gives all links a rate and the round trip longTrip, and leaves the volume its first holders.
func (n *network) lengthen(rate float64, holders int) {
	n.set(func(l *holderLink) { l.rate = rate })
	n.set(func(l *holderLink) { l.roundTrip = longTrip })
	row := n.catalog.Volumes[0]
	row.Members = row.Members[:holders]
	n.holders.learn(n.catalog)
}

// perTrip returns the bytes of a round trip at a rate.
func perTrip(rate float64) float64 { return rate * longTrip.Seconds() }

func TestLongLinks_ADownloadFillsThemWithoutALongQueue(t *testing.T) {
	for name, c := range map[string]struct {
		rate    float64 // of each link
		holders int
		size    uint64
	}{
		"10 Gbit/s":       {10 * gigabit, 1, 1024 * mib},
		"three of 3":      {3 * gigabit, 3, 1024 * mib},
		"1 Gbit/s":        {gigabit, 1, 128 * mib},
		"10 Mbit/s":       {gigabit / 100, 1, 16 * mib},
		"three of 1 Mbit": {gigabit / 1000, 3, 24 * mib},
	} {
		onNetwork(t, 0, func(t *testing.T, n *network) {
			n.lengthen(c.rate, c.holders)
			full := perTrip(c.rate) * float64(c.holders)
			got := perTrip(n.get(n.file(c.size)))
			t.Logf("%s: %.2f of %.2f MiB in a round trip; peak %d KiB", name, got/mib, full/mib, n.peak>>10)
			// The first round trips, in which the windows open, count too.
			assert.Greater(t, got, 0.75*full, name)
			assert.Less(t, float64(n.peak), 3*full+float64(c.holders*4*reads.BlockBytes), name)
			assert.EqualValues(t, c.size, n.traffic(), name)
		})
	}
}

func TestLongLinks_ACodedDownloadExceedsTheNearWindow(t *testing.T) {
	onCodedNetwork(t, 0, func(t *testing.T, n *network) {
		n.lengthen(10*gigabit, 6)
		assert.Greater(t, perTrip(n.get(n.codedFile(64))), 2.0*reads.NearWindow)
	})
}

func TestLongLinks_TheWindowClosesWhenALinkSlowsDown(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, n *network) {
		n.lengthen(10*gigabit, 1)
		n.get(n.file(256 * mib))
		assert.Greater(t, n.peak, 3*reads.NearWindow)
		n.set(func(l *holderLink) { l.rate = gigabit / 10 })
		assert.Greater(t, n.get(n.files(8, 8*mib)...), 0.9*gigabit/10)
		n.peak = 0
		n.get(n.files(8, 8*mib)...)
		assert.Less(t, n.peak, reads.NearWindow)
	})
}

func TestLongLinks_ReadAheadStaysWithinItsMemory(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, n *network) {
		const memory = 80 * mib
		n.fetcher = fetch.New(fetch.Config{ReadAheadBytes: memory}, n.askDisk)
		n.lengthen(100*gigabit, 1)
		n.get(n.file(256 * mib))
		assert.Greater(t, n.peak, reads.NearWindow)
		assert.LessOrEqual(t, n.peak, memory/4)
	})
}

func TestLongLinks_ASlowClientGetsNoMoreReadAheadThanOnAShortOne(t *testing.T) {
	onNetwork(t, 0, func(t *testing.T, n *network) {
		n.lengthen(10*gigabit, 1)
		n.get(n.file(128 * mib))
		n.traffic()
		const seconds = 10
		ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
		defer cancel()
		assert.Error(t, n.download(ctx, n.file(128*mib), 0, 128*mib, mib))
		assert.LessOrEqual(t, n.traffic(), (seconds+1)*mib+reads.NearWindow)
	})
}
