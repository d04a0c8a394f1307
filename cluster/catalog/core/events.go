package core

import (
	"strings"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/events"
	"tiercel/messages"
)

// Event holds the facts of an event while a rule records it.
type Event = messages.EventRow

// RecordEvent adds an event and removes the oldest if there are too many. Events are state: a change of what is
// recorded is a change of the format.
func (c *State) RecordEvent(e Entry, kind messages.EventRow_Kind, row *Event) {
	row.Id = c.LastEvent.GetId() + 1
	row.Kind = kind
	row.AtUnixMs = e.Cmd.ProposedUnixMs
	if events.Routine(row) || events.Repeats(c.LastEvent, row) {
		return
	}
	c.LastEvent = row
	c.SetRow(table.IDKey(table.PrefixEvent, row.Id), row)
	if row.Id > events.Kept {
		c.Remove(table.IDKey(table.PrefixEvent, row.Id-events.Kept))
	}
}

// Events returns one page of events, oldest first.
func (c *State) Events(q *messages.EventQuery) *messages.EventPage {
	newest := c.LastEvent.GetId()
	limit := uint64(min(q.Limit, events.MaxPage))
	page := &messages.EventPage{Newest: newest, Oldest: events.Oldest(newest)}
	after := newest - min(newest, limit)
	if q.After != nil {
		after = min(*q.After, newest)
	}
	c.AscendFrom(table.IDKey(table.PrefixEvent, after+1), func(key, value string) bool {
		row := &messages.EventRow{}
		if !strings.HasPrefix(key, table.PrefixEvent) || uint64(len(page.Events)) == limit ||
			!c.Decode(key, value, row) {
			return false
		}
		page.Events = append(page.Events, row)
		return true
	})
	return page
}
