package connection

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"tiercel/cluster/pace"
	"tiercel/internal/env"
)

// downloadBytes is the size from which a response counts as a download.
const downloadBytes = 128 << 10

// Pacer applies pace.Downloads to the connections of all listeners of a node. The kernel enforces the limit, so it
// covers the bytes in a socket's buffer, and no response waits for another.
type Pacer struct {
	// PeerBytes returns the bytes of content that the node has sent to other nodes.
	PeerBytes func() uint64
	// Waits receives the time for which downloads have a limit.
	Waits pace.Waits

	limit atomic.Int64 // bytes per second; 0: none

	sampled sampled[*download]
}

// download is a connection that a Pacer tracks.
type download struct {
	conn      *Conn
	delivered uint32 // at the last sample
	limit     int64  // of its socket
}

// sendState is what the kernel knows about the sending side of a socket.
type sendState struct {
	delivered    uint32 // segments that the client has received; wraps around
	segmentBytes int
	queuedBytes  int  // waiting for the network interface
	pending      bool // some bytes are not acknowledged
}

func (d *download) setLimit(limit int64) {
	if limit != d.limit {
		d.limit = limit
		limitRate(d.conn.Conn, limit)
	}
}

func (d *download) release() {
	d.setLimit(0)
	d.conn.tracked.Store(false)
}

// track adds a connection that writes a download, unless its client is on this host. p may be nil.
// A connection from this host stays marked as tracked, so that it is not examined again.
func (p *Pacer) track(c *Conn) {
	c.downloading.Store(true)
	if p == nil || c.tracked.Swap(true) || onSameHost(c.Conn) {
		return
	}
	d := &download{conn: c, delivered: sendStateOf(c.Conn).delivered}
	d.setLimit(p.limit.Load())
	p.sampled.add(d)
}

// Run paces downloads until ctx ends.
func (p *Pacer) Run(ctx context.Context, e env.Env) error {
	defer p.limit.Store(0)
	return p.sampled.run(ctx, e, p.adjust)
}

// adjust sets the limit after each sample, while there are downloads.
func (p *Pacer) adjust(ctx context.Context, e env.Env) {
	var rule pace.Downloads
	var lastLag time.Duration
	last := e.Now()
	lastSent := p.PeerBytes()
	for p.sampled.next(ctx, e, pace.SampleEvery) {
		downloads := p.sampled.active
		now := e.Now()
		sent := p.PeerBytes()
		egress := pace.Egress{PeerRate: float64(sent-lastSent) / now.Sub(last).Seconds()}
		var bytes float64
		var lag time.Duration // mean delay until a socket is read, which is long on a busy CPU
		p.sampled.active = slices.DeleteFunc(downloads, func(d *download) bool {
			lag += e.Now().Sub(now) / time.Duration(len(downloads))
			delivered, active := d.sample(&egress)
			bytes += delivered
			return !active
		})
		// The sockets were read lag after now, and last time lastLag after last, so that is the measured interval.
		egress.DownloadRate = bytes / (now.Sub(last) + lag - lastLag).Seconds()
		if rule.Limit > 0 {
			p.Waits.Add(pace.OutboundLink, len(downloads), now.Sub(last))
		}
		rule = rule.Next(egress)
		last = now
		lastLag = lag
		lastSent = sent
		p.limit.Store(int64(rule.Limit))
		for _, d := range p.sampled.active {
			d.setLimit(int64(rule.Limit))
		}
	}
}

// sample returns the bytes delivered since the last call, and counts an active download in egress. It lifts the limit
// of a download that is idle or has ended.
func (d *download) sample(egress *pace.Egress) (bytes float64, active bool) {
	s := sendStateOf(d.conn.Conn)
	bytes = float64(s.delivered-d.delivered) * float64(s.segmentBytes)
	d.delivered = s.delivered
	// downloading is cleared when the next response begins. A download that has delivered nothing stays active if it
	// has unacknowledged bytes: it is stalled, not idle.
	if !d.conn.downloading.Load() || (bytes == 0 && !s.pending) {
		d.release()
		return bytes, false
	}
	egress.Downloads++
	egress.QueuedBytes += s.queuedBytes
	return bytes, true
}
