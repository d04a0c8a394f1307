package namespace

import (
	"slices"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// Times are in microseconds.
const (
	// maxStepBack is how far the master's time may lie behind its last reading before a new era begins.
	maxStepBack = 3_000_000
	// MaxSilence is the longest time between two readings of one span. An Expire brings one twice as often.
	MaxSilence = 2 * core.MaxStepMs * 1000
	// MaxEras keeps the era within the bits that a stamp has for it.
	MaxEras = 1_000
	// maxSpans bounds a tenant's earlier spans. It exceeds MaxEras, so two of them can always be joined.
	maxSpans = 1_024
	// MaxStampMicros is a time in the year 2219. Stamps that count on from it stay in their era.
	MaxStampMicros = 7 << (messages.StampTimeBits - 3)
)

type Span = messages.ClockSpan

// StampOf returns the stamp of a time in an era. The era is in the high bits, so stamps still rise after the clock has
// stepped back. These stamps order the versions of a tenant, and are unrelated to those of links.
func StampOf(era int, unixMicros int64) uint64 {
	return uint64(era)<<messages.StampTimeBits | uint64(min(max(unixMicros, 1), MaxStampMicros))
}

func EraOf(stamp uint64) int    { return int(stamp >> messages.StampTimeBits) }
func TimeOf(stamp uint64) int64 { return messages.StampTime(stamp).UnixMicro() }

// NextStamp returns the stamp of a log entry. It is higher than those of the tenant's earlier entries, so "all changes
// up to a stamp" is always a state that the files really had.
func (c *State) NextStamp(e core.Entry, tenant string) uint64 {
	t := c.TenantOf(tenant)
	row := t.Row
	if row.VersionClock == nil {
		row.VersionClock = &messages.VersionClock{}
	}
	clock := row.VersionClock
	if t.stampedAt == e.Index { // both paths of a move change at one moment
		return clock.NewestStamp
	}
	t.stampedAt = e.Index
	stamp := c.ReadClock(e, tenant, clock)
	clock.NewestStamp = max(stamp, clock.NewestStamp+1)
	return clock.NewestStamp
}

// ReadClock returns the time of a log entry as a stamp, and records it. A clock that went back begins a new era. Any
// step of the clock, a long silence and a new master begin a new span.
func (c *State) ReadClock(e core.Entry, tenant string, clock *messages.VersionClock) uint64 {
	era := len(clock.EraStarts)
	now := e.Cmd.ProposedUnixMs * 1000
	stamp := StampOf(era, now)
	last := max(clock.NewestStamp, clock.Span.GetLast())
	// This is the tenant's first reading.
	if clock.Span == nil {
		last = max(last, stamp)
		clock.Span = &Span{First: last}
	}
	if stamp+maxStepBack < last && era < MaxEras {
		stamp = StampOf(era+1, now)
		clock.EraStarts = append(clock.EraStarts, stamp)
	}
	// After a small step back, or once all eras are used, the stamps stand still until the time has caught up.
	stamp = max(stamp, last)
	// A span is a period in which one master's clock ran without a step. A step forward looks like a long silence.
	if EraOf(stamp) > era || stamp > last+MaxSilence || e.Cmd.GetMasterStarted() != nil {
		c.addSpan(tenant, &Span{First: clock.Span.First, Last: last})
		clock.Span.First = stamp
	}
	clock.Span.Last = stamp
	return stamp
}

// addSpan records a span that has ended. If there are too many, it joins the two that lie closest together.
func (c *State) addSpan(tenant string, ended *Span) {
	row := c.ExpiredOf(tenant)
	spans := append(row.Spans, ended)
	if len(spans) > maxSpans {
		closest := 1
		for i := 2; i < len(spans); i++ {
			// The distance between two eras includes their high bits, so spans of one era are joined first.
			if spans[i].First-spans[i-1].Last < spans[closest].First-spans[closest-1].Last {
				closest = i
			}
		}
		spans[closest-1].Last = spans[closest].Last
		spans = slices.Delete(spans, closest, closest+1)
	}
	row.Spans = spans
	c.SetRow(table.PrefixExpired+tenant, row)
}

// ExpiredOf returns the row with a tenant's earlier spans and the gaps in its history. It is empty if none is stored.
func (c *State) ExpiredOf(tenant string) *messages.ExpiredRow {
	row := &messages.ExpiredRow{}
	c.Get(table.PrefixExpired+tenant, row)
	return row
}
