package feeds

import (
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// List answers GET /feeds?prefix= with the tenant's feeds that overlap the prefix.
func List(c *request.Call) error { return answerFeeds(c, c.Params["prefix"]) }

func answerFeeds(c *request.Call, prefix string) error {
	if err := c.DecideEach(); err != nil {
		return err
	}
	page, err := messages.Ask(c.Context(), c.Env.Gateway, c.Tenant(), &messages.FeedsQuery{Prefix: prefix})
	if err != nil {
		return err
	}
	out := api.Feeds{Tenant: c.Tenant(), Feeds: []api.Feed{}}
	for _, f := range page.Feeds {
		row := f.Row
		if !c.May(access.Inspect, access.Somewhere, row.Prefix) {
			continue
		}
		shown := api.Feed{
			Prefix: row.Prefix, KeepSeconds: row.KeepSeconds, MaxBytes: row.MaxBytes,
			CreatedAt: time.UnixMilli(row.CreatedUnixMs).UTC(), Changes: row.Last - row.Trimmed, Bytes: row.Bytes,
			OldestCursor: feed.FormatCursor(f.Oldest), Cursor: feed.FormatCursor(f.Newest),
		}
		if f.OldestUnixMs != 0 {
			shown.OldestAt = time.UnixMilli(f.OldestUnixMs).UTC()
		}
		out.Feeds = append(out.Feeds, shown)
	}
	return c.AnswerValue(out)
}

// Set answers PUT /feeds with the tenant's feeds after the change.
func Set(c *request.Call) error {
	f := c.ReadObject("prefix", "keep_seconds", "max_bytes")
	set := &messages.SetFeed{
		Tenant: c.Tenant(), Prefix: f.Text("prefix"), KeepSeconds: f.Count("keep_seconds"),
		MaxBytes: f.Count("max_bytes"),
	}
	f.Require(set.Prefix != "", `"prefix" is required, for example "/docs/"; "/" covers all files`)
	f.Require(!f.Has("keep_seconds") || set.KeepSeconds > 0, `the field "keep_seconds" must be positive, or absent`)
	f.Require(!f.Has("max_bytes") || set.MaxBytes > 0, `the field "max_bytes" must be positive, or absent`)
	if f.Err != nil {
		return f.Err
	}
	if err := change(c, set); err != nil {
		return err
	}
	return answerFeeds(c, "")
}

// Remove answers DELETE /feeds?prefix= with 204. All cursors of the feed expire.
func Remove(c *request.Call) error {
	return c.AnswerEmpty(change(c, &messages.SetFeed{Tenant: c.Tenant(), Prefix: c.Params["prefix"], Remove: true}))
}

func change(c *request.Call, set *messages.SetFeed) error {
	if set.Prefix != "" && set.Prefix[0] == '/' {
		set.Prefix = model.AsDirectory(set.Prefix)
	}
	if err := feed.Check(set); err != nil {
		return err
	}
	if err := c.Authorize(access.SetFeed, access.Tree, set.Prefix); err != nil {
		return err
	}
	_, err := c.Env.Gateway.SetFeed(c.Context(), set)
	return err
}
