package pace

import (
	"cmp"
	"time"
)

const (
	// contendedFor is how long after a delayed grant a repair counts as held back by a limit.
	contendedFor = 5 * time.Second
	// recordShare is the inverse of the share of that limit that compaction and conversion then get.
	recordShare = 4
)

// Precedence keeps jobs that move whole records from starving a repair. A Budget grants in turn, and one record can be
// worth hundreds of a repair's pieces. The zero value is ready for use.
type Precedence struct {
	contendedUntil time.Time
	records        Bucket
}

// RepairWaits notes how long a repair must wait for bandwidth.
func (p *Precedence) RepairWaits(now time.Time, wait time.Duration) {
	if wait > 0 {
		p.contendedUntil = now.Add(min(wait, MaxWait) + contendedFor)
	}
}

// HoldsRecords reports whether records have used up their share, so that the next one may not take bandwidth yet.
func (p *Precedence) HoldsRecords(now time.Time, rates Rates) bool {
	rate := min(cmp.Or(rates.Cluster, rates.Node), cmp.Or(rates.Node, rates.Cluster))
	p.records.SetRate(now, rate/recordShare)
	return now.Before(p.contendedUntil) && p.records.Take(now, 0) > time.Second // small records may come in a burst
}

// RecordGranted charges a record to that share.
func (p *Precedence) RecordGranted(now time.Time, bytes uint64) {
	if now.Before(p.contendedUntil) {
		p.records.Take(now, bytes)
	}
}
