package links

import (
	"tiercel/cluster/link"
	"tiercel/messages"
)

// A pending path has the date of its first unsent change. After the master's clock has stepped back, these dates may be
// too late by an unknown amount. The paths that were pending then are misdated, and the link claims no complete_until
// until it has sent them (decision 32).

// misdated reports whether a path has been pending since before the last step back of the clock.
func (l *End) misdated(p *messages.LinkPending) bool {
	return p.FirstChange < l.Row.MisdatedBefore
}

// datesInDoubt reports whether any pending path is misdated, or will be once the log has the time now.
func (l *End) datesInDoubt(now int64) bool {
	return l.Row.MisdatedFiles > 0 || (l.pendingFiles() > 0 && link.SteppedBack(l.Row.LatestUnixMs, now))
}

func (l *End) pendingFiles() uint64 {
	return link.Backlog(&messages.LinkSite{Queues: l.Row.Queues}).Files
}

// NoteLinkClock records a reading of the master's clock in a link, and marks its pending paths after a step back.
func (c *State) NoteLinkClock(l *End, now int64) {
	row := l.Row
	pending := l.pendingFiles()
	switch {
	case pending == 0 && row.LatestUnixMs == 0:
		return
	case pending == 0:
		row.LatestUnixMs = 0
	case link.SteppedBack(row.LatestUnixMs, now):
		// Including the next change: an ack of an earlier read gives a path that number, and the date of the read.
		row.LatestUnixMs = now
		row.MisdatedBefore = row.Changes + 2
		row.MisdatedFiles = pending
	default:
		row.LatestUnixMs = max(row.LatestUnixMs, now)
	}
	if row.MisdatedFiles == 0 {
		row.MisdatedBefore = 0
	}
	c.Touch(l)
}
