package catalog

import (
	"strings"

	"tiercel/cluster/events"
	"tiercel/messages"
)

// event holds the facts of an event while a rule records it.
type event = messages.EventRow

// record adds an event and removes the oldest if there are too many. Events are state: a change of what is recorded
// is a change of the format.
func (c *Catalog) record(e entry, kind messages.EventRow_Kind, row *event) {
	row.Id, row.Kind, row.AtUnixMs = c.event.GetId()+1, kind, e.cmd.ProposedUnixMs
	if events.Routine(row) || events.Repeats(c.event, row) {
		return
	}
	c.event = row
	c.setRow(idKey(prefixEvent, row.Id), row)
	if row.Id > events.Kept {
		c.remove(idKey(prefixEvent, row.Id-events.Kept))
	}
}

// recordTerms records what new terms change about a link.
func (c *Catalog) recordTerms(e entry, name string, old, next *messages.LinkTerms) {
	switch was, is := old.GetSettings().GetPaused(), next.GetSettings().GetPaused(); {
	case is && !was:
		c.record(e, messages.EventRow_LINK_PAUSED, &event{Subject: name})
	case was && !is:
		c.record(e, messages.EventRow_LINK_RESUMED, &event{Subject: name})
	}
	if old.GetRole().GetSource() != next.GetRole().GetSource() {
		c.record(e, messages.EventRow_LINK_TURNED, &event{Subject: name})
	}
}

// Events returns one page of events, oldest first.
func (c *Catalog) Events(q *messages.EventQuery) *messages.EventPage {
	newest, limit := c.event.GetId(), uint64(min(q.Limit, events.MaxPage))
	page := &messages.EventPage{Newest: newest, Oldest: events.Oldest(newest)}
	after := newest - min(newest, limit)
	if q.After != nil {
		after = min(*q.After, newest)
	}
	c.ix.Ascend(idKey(prefixEvent, after+1), func(key, value string) bool {
		row := &messages.EventRow{}
		if !strings.HasPrefix(key, prefixEvent) || uint64(len(page.Events)) == limit || !c.decode(key, value, row) {
			return false
		}
		page.Events = append(page.Events, row)
		return true
	})
	return page
}

// eventRow checks that an event is one of the newest, and that there is no gap before it.
func (a *audit) eventRow(key, value string) {
	row, newest := &messages.EventRow{}, a.c.event.GetId()
	if !a.decode(key, value, row) {
		return
	}
	if key != idKey(prefixEvent, row.Id) || row.Id != events.Oldest(newest)+a.events || row.Id > newest {
		a.problem("row %q holds event %d after %d others, and the newest is %d", key, row.Id, a.events, newest)
	}
	a.events++
}
