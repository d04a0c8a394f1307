package tiercel

import (
	"context"
	"errors"
	"strconv"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// MaxEvents is how many events one call can return.
const MaxEvents = 1000

// Events returns the newest events of the cluster, oldest first.
func (c *Client) Events(ctx context.Context, limit int) (api.EventList, error) {
	return get[api.EventList](ctx, c, "events", "/cluster/events", given("limit", strconv.Itoa(limit)))
}

// EventsAfter returns the events that follow the one with an id; with 0 the oldest that the cluster keeps.
func (c *Client) EventsAfter(ctx context.Context, after uint64, limit int) (api.EventList, error) {
	query := given("after", strconv.FormatUint(after, 10), "limit", strconv.Itoa(limit))
	return get[api.EventList](ctx, c, "events", "/cluster/events", query)
}

// followEvery is the pause after a poll that brought no event.
const followEvery = 500 * time.Millisecond

// FollowEvents calls each for every event after an id, once and in order, until ctx ends or each returns an error. It
// waits while nodes are down or there is no master. Ids have a gap only if the cluster no longer keeps those events.
//
// It returns conflict if the cluster has fewer events than after, as when it was restored from a backup.
func (c *Client) FollowEvents(ctx context.Context, after uint64, each func(api.Event) error) error {
	for ctx.Err() == nil {
		page, err := c.EventsAfter(ctx, after, MaxEvents)
		switch {
		case err != nil && ctx.Err() == nil && !worthWaiting(err):
			return err
		case err == nil && !page.Unchecked && page.NewestID < after:
			return model.Errorf(model.CodeConflict, "events",
				"the newest event is %d, so none follows %d; was the cluster restored or replaced?",
				page.NewestID, after)
		}
		for _, e := range page.Events {
			if err := each(e); err != nil {
				return err
			}
			after = e.ID
		}
		if len(page.Events) == 0 {
			sleep(ctx, followEvery)
		}
	}
	return ctx.Err()
}

// worthWaiting reports whether a question may succeed later as it is.
func worthWaiting(err error) bool {
	var f *failure
	return errors.As(err, &f) && (f.again || f.elsewhere)
}
