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
	q, err := readEventQuery(c.query)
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

func readEventQuery(raw []byte) (*messages.EventQuery, error) {
	values, err := strictQuery(raw, "after", "limit")
	if err != nil {
		return nil, err
	}
	q := &messages.EventQuery{Limit: defaultEventsLimit}
	if text, given := values["after"]; given {
		after, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return nil, badQuery("after takes the id of an event, or 0, not %q", clip(text))
		}
		q.After = &after
	}
	if text, given := values["limit"]; given {
		limit, err := strconv.ParseUint(text, 10, 32)
		if err != nil || limit < 1 || limit > events.MaxPage {
			return nil, badQuery("limit takes a number from 1 to %d, not %q", events.MaxPage, clip(text))
		}
		q.Limit = uint32(limit)
	}
	return q, nil
}
