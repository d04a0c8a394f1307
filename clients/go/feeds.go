package tiercel

import (
	"context"
	"io"
	"net/http"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// Feeds returns the tenant's change feeds that contain prefix or are below it. An empty prefix selects all.
func (c *Client) Feeds(ctx context.Context, prefix string) (api.Feeds, error) {
	return get[api.Feeds](ctx, c.InTenant(c.tenant), "list feeds", "/feeds", given("prefix", prefix))
}

// SetFeed creates the feed of a directory, or changes its retention, and returns the feed.
func (c *Client) SetFeed(ctx context.Context, r api.FeedRequest) (api.Feed, error) {
	op := "set feed " + r.Prefix
	all, err := doJSON[api.Feeds](ctx, c, order{
		op: op, method: http.MethodPut, path: "/feeds", body: r, repeatable: true,
	})
	if err != nil {
		return api.Feed{}, err
	}
	for _, feed := range all.Feeds {
		if feed.Prefix == model.AsDirectory(r.Prefix) {
			return feed, nil
		}
	}
	return api.Feed{}, model.Errorf(model.CodeConflict, op, "another client has removed the feed meanwhile")
}

// RemoveFeed removes the feed of a directory, so that all its cursors expire. It returns not_found if there is none.
func (c *Client) RemoveFeed(ctx context.Context, prefix string) error {
	return c.delete(ctx, &call{
		op: "remove feed " + prefix, method: http.MethodDelete, path: "/feeds", query: given("prefix", prefix),
	})
}

// Changes returns one page of the changes below prefix that follow the cursor after. If there are none, the server
// waits for one for up to wait, which does not count against Options.Timeout. With an empty after, the page has only
// the current cursor. Most programs need Watch instead.
//
// It returns not_found if no feed contains the prefix, and cursor_expired if changes after the cursor may be missing.
// It ignores Options.AllowStale.
func (c *Client) Changes(ctx context.Context, prefix, after string, wait time.Duration) (page api.Changes, err error) {
	c = c.withoutStale()
	k := &call{
		op: "changes of " + prefix, method: http.MethodGet, path: "/changes",
		query: given("prefix", prefix, "after", after),
	}
	waitEnds := time.Now().Add(wait)
	const repeatable = true
	err = c.repeat(ctx, k.op, repeatable, func(timeout time.Duration) (progress bool, _ error) {
		// A retry waits only for the remaining time. The server is silent meanwhile, which is not a stall.
		left := max(0, time.Until(waitEnds)).Round(time.Millisecond)
		k.query.Set("wait", left.String())
		attemptCtx, attemptWatch := newWatch(ctx, left+timeout, errStalled)
		defer attemptWatch.stop()

		resp, err := c.send(attemptCtx, k)
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		resp.Body = io.NopCloser(&watched{Reader: resp.Body, watch: attemptWatch})
		return false, c.classifyReadError(attemptCtx, k, decodeJSON(ctx, k.op, resp, &page))
	})
	return page, err
}

// withoutStale returns a client that reads the plain files, and rejects the reads of a node without a master even with
// Options.AllowStale.
func (c *Client) withoutStale() *Client {
	return &Client{core: c.core, tenant: c.tenant, neverStale: true}
}
