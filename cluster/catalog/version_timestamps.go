package catalog

import (
	"maps"
	"slices"

	"tiercel/messages"
)

// Times are in microseconds.
const (
	// maxStepBack is how far the master's time may lie behind its last reading before a new era begins.
	maxStepBack = 3_000_000
	// maxSilence is the longest time between two readings of one span. An Expire brings one twice as often.
	maxSilence = 2 * maxStepMs * 1000
	// maxEras keeps the era within the bits that a stamp has for it.
	maxEras = 1_000
	// maxSpans bounds a tenant's earlier spans. It exceeds maxEras, so two of them can always be joined.
	maxSpans = 1_024
	// maxStampMicros is a time in the year 2219. Stamps that count on from it stay in their era.
	maxStampMicros = 7 << (messages.StampTimeBits - 3)
)

type span = messages.ClockSpan

func stampOf(era int, unixMicros int64) uint64 {
	return uint64(era)<<messages.StampTimeBits | uint64(min(max(unixMicros, 1), maxStampMicros))
}

func eraOf(stamp uint64) int    { return int(stamp >> messages.StampTimeBits) }
func timeOf(stamp uint64) int64 { return messages.StampTime(stamp).UnixMicro() }

// nextStamp returns the stamp of a log entry. It is higher than those of the tenant's earlier entries, so "all changes
// up to a stamp" is always a state that the files really had.
func (c *Catalog) nextStamp(e entry, tenant string) uint64 {
	row := c.tenantOf(tenant).row
	if row.VersionClock == nil {
		row.VersionClock = &messages.VersionClock{}
	}
	clock := row.VersionClock
	if c.stampedAt == e.index { // both paths of a move change at one moment
		return clock.NewestStamp
	}
	c.stampedAt = e.index
	stamp := c.readClock(e, tenant, clock)
	clock.NewestStamp = max(stamp, clock.NewestStamp+1)
	return clock.NewestStamp
}

// noteClock records the master's time for all tenants with versioning, so that spans also cover idle periods,
// and for all links.
func (c *Catalog) noteClock(e entry) {
	if e.cmd.GetExpire() == nil && e.cmd.GetMasterStarted() == nil || e.cmd.ProposedUnixMs == 0 {
		return
	}
	for _, tenant := range slices.Sorted(maps.Keys(c.rules)) {
		c.readClock(e, tenant, c.tenantOf(tenant).row.VersionClock)
	}
	for _, l := range c.links {
		c.noteLinkClock(l, e.cmd.ProposedUnixMs)
	}
}

// readClock returns the time of a log entry as a stamp, and records it. A clock that went back begins a new era. Any
// step of the clock, a long silence and a new master begin a new span.
func (c *Catalog) readClock(e entry, tenant string, clock *messages.VersionClock) uint64 {
	era, now := len(clock.EraStarts), e.cmd.ProposedUnixMs*1000
	stamp, last := stampOf(era, now), max(clock.NewestStamp, clock.Span.GetLast())
	if clock.Span == nil {
		last = max(last, stamp)
		clock.Span = &span{First: last}
	}
	if stamp+maxStepBack < last && era < maxEras {
		stamp = stampOf(era+1, now)
		clock.EraStarts = append(clock.EraStarts, stamp)
	}
	stamp = max(stamp, last)
	if eraOf(stamp) > era || stamp > last+maxSilence || e.cmd.GetMasterStarted() != nil {
		c.addSpan(tenant, &span{First: clock.Span.First, Last: last})
		clock.Span.First = stamp
	}
	clock.Span.Last = stamp
	return stamp
}

// addSpan records a span that has ended. If there are too many, it joins the two that lie closest together.
func (c *Catalog) addSpan(tenant string, ended *span) {
	row := c.expiredOf(tenant)
	spans := append(row.Spans, ended)
	if len(spans) > maxSpans {
		closest := 1
		for i := 2; i < len(spans); i++ {
			if spans[i].First-spans[i-1].Last < spans[closest].First-spans[closest-1].Last {
				closest = i
			}
		}
		spans[closest-1].Last = spans[closest].Last
		spans = slices.Delete(spans, closest, closest+1)
	}
	row.Spans = spans
	c.setRow(prefixExpired+tenant, row)
}
