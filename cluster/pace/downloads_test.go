package pace

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// link is a fluid model of a link that is shared by connection. Rates are fractions of its capacity.
type link struct {
	capacity      float64
	fast, stalled int     // downloads
	peer          float64 // what one connection to another node would send
	foreignQueue  bool    // the downloads have a queue whatever they send
}

// run returns the mean rates during a minute, and how often the downloads overloaded the link.
func (l link) run() (downloads, peer, overloaded float64) {
	const samples = 300
	var d Downloads
	for i := range samples {
		demand := 2.0
		if d.Limit > 0 {
			demand = d.Limit * float64(l.fast) / l.capacity
		}
		toPeer := min(l.peer, max(1-demand, 1/float64(l.fast+1)))
		if i < 20 { // the downloads were there first
			toPeer = 0
		}
		sent := min(demand, 1-toPeer)
		e := Egress{Downloads: l.fast + l.stalled, DownloadRate: sent * l.capacity, PeerRate: toPeer * l.capacity}
		if demand > sent*1.001 || l.foreignQueue {
			e.QueuedBytes = int(l.capacity / 50)
		}
		if demand > 1.1 {
			overloaded++
		}
		d, downloads, peer = d.Next(e), downloads+sent, peer+toPeer
	}
	return downloads / samples, peer / samples, overloaded / samples
}

func TestDownloads_FillALinkWithoutCrowdingOutOtherNodes(t *testing.T) {
	for name, c := range map[string]struct {
		link
		leastDownloads, leastPeer, mostOverloaded float64
	}{
		"alone":                  {link{fast: 256}, 0.95, 0, 0.03},
		"next to replication":    {link{fast: 256, peer: 1}, 0.45, 0.4, 0.03},
		"next to a slow peer":    {link{fast: 64, peer: 0.1}, 0.75, 0.08, 0.03},
		"among stalled clients":  {link{fast: 8, stalled: 500}, 0.8, 0, 0.03},
		"too few to be paced":    {link{fast: 4}, 1, 0, 1},
		"with a permanent queue": {link{fast: 64, foreignQueue: true}, 0.9, 0, 1},
	} {
		for _, c.capacity = range []float64{5e6, 125e6} {
			downloads, peer, overloaded := c.run()
			assert.GreaterOrEqual(t, downloads, c.leastDownloads, name)
			assert.GreaterOrEqual(t, peer, c.leastPeer, name)
			assert.LessOrEqual(t, overloaded, c.mostOverloaded, name)
		}
	}
}

func TestDownloads_HaveNoLimitWhileEachConnectionGetsAnAmpleShare(t *testing.T) {
	full := Egress{Downloads: 16, QueuedBytes: 1 << 20, DownloadRate: 125e6}
	assert.Zero(t, Downloads{}.Next(full).Next(full).Limit)
}

func TestDownloads_HaveNoLimitWithoutAQueueOnThisHost(t *testing.T) {
	full := Egress{Downloads: 64, QueuedBytes: 1 << 20, DownloadRate: 5e6}
	d := Downloads{}.Next(full).Next(full)
	assert.Positive(t, d.Limit)
	for range 2 * memorySamples {
		d = d.Next(Egress{Downloads: 64, DownloadRate: 1e6, PeerRate: 1e6})
	}
	assert.Zero(t, d.Limit)
}
