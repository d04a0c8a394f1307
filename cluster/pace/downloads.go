package pace

import (
	"math"
	"time"
)

const (
	// SampleEvery is the interval between two calls of Downloads.Next.
	SampleEvery = 200 * time.Millisecond
	// minDownloads is how many downloads it takes to crowd out a node's other connections.
	minDownloads = 6
	// ampleShare is the rate of one connection, in bytes per second, above which TCP's own sharing starves nobody.
	ampleShare = 4 << 20
	// The link is full if the downloads have this many bytes in its queue, and need this long to send them.
	fullBytes = 48 << 10
	fullDelay = 2 * time.Millisecond
	// memorySamples is how long a measurement of the link stays valid.
	memorySamples = int(30 * time.Second / SampleEvery)
	// minRate keeps a download well above the rate at which a client counts as too slow.
	minRate = 4 << 10
)

// Egress is a sample of what a node sends. Rates are in bytes per second.
type Egress struct {
	Downloads    int // large responses in progress
	QueuedBytes  int // their packets that wait for the host's network interface
	DownloadRate float64
	PeerRate     float64 // content for other nodes
}

// Downloads limits the rate of each download while they fill the node's own link (decision 53). Together they stay just
// below its capacity, and yield up to half of it to other nodes. The zero value has no limit.
type Downloads struct {
	Limit float64 // bytes per second for each download; 0: none

	usable, peak float64 // the rate that the link carries without a queue; its highest estimate
	peers        float64 // smoothed PeerRate
	shares       float64 // Limit, in equal shares: slow clients leave their part to the others
	wasFull      bool
	calm         int // samples since the link was full
	suspended    int // samples until a limit may be set again
}

// Next returns the state after a sample.
func (d Downloads) Next(e Egress) Downloads {
	// usable estimates the link's capacity. While there is a queue, it approaches drain times the measured rate, so
	// that the queue empties. Otherwise it grows by the factor probe with each sample that nearly reaches it.
	const drain, probe = 0.9, 1.02
	const gain = 0.2 // low, because a socket takes several samples to follow a low limit
	total := e.DownloadRate + e.PeerRate
	full := total > 0 && float64(e.QueuedBytes) > max(fullBytes, e.DownloadRate*fullDelay.Seconds())
	switch {
	case d.suspended > 0:
		return Downloads{suspended: d.suspended - 1}
	// No connection starves, or the estimate is outdated. Pacing costs throughput, so the limit is lifted.
	case e.Downloads < minDownloads || total > ampleShare*float64(e.Downloads) || d.calm >= memorySamples:
		return Downloads{}
	case d.Limit == 0 && (!full || !d.wasFull): // only a link that was full throughout shows its capacity
		return Downloads{wasFull: full}
	case d.Limit == 0:
		d.usable = drain * total
	case full:
		// The estimate moves a third of the way, toward a value that is at most a quarter higher.
		d.usable += (min(drain*total, 1.25*d.usable) - d.usable) / 3
		d.calm = 0
	default:
		d.calm++
		if total > 0.95*d.usable {
			d.usable *= probe
		}
	}
	if d.peak = max(d.peak, d.usable); d.usable < d.peak/2 {
		return Downloads{suspended: memorySamples} // yielding does not drain the queue, so it has another cause
	}
	d.peers += (e.PeerRate - d.peers) / 2
	headroom := min(3*d.peers, d.usable/8) // lets the peers' rate grow
	budget := max(d.usable/2, d.usable-d.peers-headroom)
	// The square root takes shares toward 1 much faster than the gain below would.
	if full && d.wasFull && e.DownloadRate > 1.08*budget { // a full link hides how far the limit is too high
		d.shares = math.Sqrt(d.shares)
	}
	// An equal share of the budget would leave the part of slow clients unused. So the limit rises while the downloads
	// stay below the budget, and falls while they exceed it. It is between one share and the whole budget.
	d.shares *= min(1.25, math.Pow(budget/max(1, e.DownloadRate), gain))
	d.shares = max(1, min(d.shares, float64(e.Downloads)))
	d.Limit = max(minRate, d.shares*budget/float64(e.Downloads))
	d.wasFull = full
	return d
}
