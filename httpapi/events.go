package httpapi

import (
	"strconv"

	"tiercel/cluster/events"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

const defaultEventsLimit = 100

// listEvents answers GET /cluster/events.
func (c *call) listEvents() error {
	q, err := c.readEventQuery()
	if err != nil {
		return err
	}
	ctx, cancel := c.context(c.s.cfg.RequestTimeout)
	defer cancel()
	page, unchecked, err := c.s.gw.Events(ctx, q)
	if err != nil {
		return err
	}
	a := api.EventList{
		Events: []api.Event{}, OldestID: page.GetOldest(), NewestID: page.GetNewest(), Unchecked: unchecked,
	}
	for _, row := range page.GetEvents() {
		d := events.Describe(row)
		e := api.Event{
			ID: row.Id, At: timestamp(row.AtUnixMs), Kind: d.Kind, Severity: d.Severity, Text: d.Text, Cause: d.Cause,
			WorkerID: row.Worker, WritesWaitedMs: int64(row.Election.GetLeaderlessMs()),
		}
		if row.JobKind != messages.JobKind_JOB_KIND_UNSPECIFIED {
			e.JobID = strconv.FormatUint(row.Number, 10)
		}
		a.Events = append(a.Events, e)
	}
	c.setConsistencyHeader(unchecked)
	return c.answerValue(a)
}

func (c *call) readEventQuery() (q *messages.EventQuery, err error) {
	q = &messages.EventQuery{}
	if text, given := c.params["after"]; given {
		after, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return nil, badQuery("after takes the id of an event, or 0, not %q", clip(text))
		}
		q.After = &after
	}
	q.Limit, err = c.limit(defaultEventsLimit, events.MaxPage)
	return q, err
}
