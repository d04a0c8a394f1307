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
type Precedence struct{ contendedUntil, nextRecord time.Time }

// RepairWaits notes how long a repair must wait for bandwidth.
func (p *Precedence) RepairWaits(now time.Time, wait time.Duration) {
	if wait > 0 {
		p.contendedUntil = now.Add(min(wait, MaxWait) + contendedFor)
	}
}

// AdmitRecord reports whether a record of that many bytes may ask for bandwidth now, and counts it if so.
func (p *Precedence) AdmitRecord(now time.Time, rates Rates, bytes uint64) bool {
	rate := min(cmp.Or(rates.Cluster, rates.Node), cmp.Or(rates.Node, rates.Cluster))
	if rate == 0 || bytes == 0 || now.After(p.contendedUntil) {
		return true
	}
	if p.nextRecord.Sub(now) > time.Second { // small records may come in a burst
		return false
	}
	if p.nextRecord.Before(now) {
		p.nextRecord = now
	}
	p.nextRecord = p.nextRecord.Add(time.Duration(recordShare * float64(bytes) / float64(rate) * float64(time.Second)))
	return true
}
