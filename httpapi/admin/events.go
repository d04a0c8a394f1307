package admin

import (
	"strconv"

	"tiercel/cluster/events"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

const defaultEventsLimit = 100

// ListEvents answers GET /cluster/events.
func ListEvents(c *request.Call) error {
	q, err := readEventQuery(c)
	if err != nil {
		return err
	}
	page, unchecked, err := c.Env.Gateway.Events(c.Context(), q)
	if err != nil {
		return err
	}
	a := api.EventList{
		Events: []api.Event{}, OldestID: page.GetOldest(), NewestID: page.GetNewest(), Unchecked: unchecked,
	}
	for _, row := range page.GetEvents() {
		d := events.Describe(row)
		e := api.Event{
			ID: row.Id, At: render.Timestamp(row.AtUnixMs), Kind: d.Kind, Severity: d.Severity, Text: d.Text,
			Cause:    d.Cause,
			WorkerID: messages.NodeOf(row.Worker), WritesWaitedMs: int64(row.Election.GetLeaderlessMs()),
		}
		if row.JobKind != messages.JobKind_JOB_KIND_UNSPECIFIED {
			e.JobID = strconv.FormatUint(row.Number, 10)
		}
		a.Events = append(a.Events, e)
	}
	c.SetConsistencyHeader(unchecked)
	return c.AnswerValue(a)
}

func readEventQuery(c *request.Call) (q *messages.EventQuery, err error) {
	q = &messages.EventQuery{}
	if text, given := c.Params["after"]; given {
		after, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return nil, parse.BadQuery("after takes the id of an event, or 0, not %q", parse.Clip(text))
		}
		q.After = &after
	}
	q.Limit, err = c.Limit(defaultEventsLimit, events.MaxPage)
	return q, err
}
