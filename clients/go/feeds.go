package tiercel

import (
	"context"
	"errors"
	"io"
	"iter"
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

// The types of the events that Watch adds to the changes of a feed, whose types are api.ChangePut, api.ChangeDelete,
// api.ChangeAttributes and api.ChangeRelease.
const (
	// WatchListingBegins precedes a listing of all files.
	WatchListingBegins = "listing_begins"
	// WatchListed is one file of the listing. Its time is that of the file's last modification.
	WatchListed = "listed"
	// WatchListingEnds tells the consumer to delete every file that it has and that the listing did not contain.
	WatchListingEnds = "listing_ends"
	// WatchCheckpoint has only a cursor. It follows each listing and each page of changes, so a consumer that collects
	// its writes applies them here, and then saves the cursor. It also follows an empty page if the cursor has advanced
	// past the changes of other prefixes.
	WatchCheckpoint = "checkpoint"
)

// WatchEvent is a change, or has one of the types above. If its Cursor is not empty, the consumer may save it as soon
// as it has applied this event and all earlier ones. The events of a listing have none.
type WatchEvent api.Change

// WatchOptions says where Watch begins.
type WatchOptions struct {
	// After is a saved cursor. If it is empty, Watch begins with a listing.
	After string
	// ChangesOnly omits all listings. Without After, Watch then begins at the current cursor. An expired cursor ends
	// the sequence with the error cursor_expired.
	ChangesOnly bool
	// Wait is how long one request waits for a change; zero: 30 s. It must be below the idle timeout of any proxy.
	Wait time.Duration
}

const defaultWatchWait = 30 * time.Second

// Watch yields the events that keep a copy or an index equal to the files below prefix. A feed must contain the prefix.
//
// Without a cursor, and whenever the cursor has expired, Watch takes the current cursor and yields a listing:
// WatchListingBegins, WatchListed for each file, and WatchListingEnds. The changes since that cursor follow in order.
// They may repeat what the listing has shown, so applying an event twice must be harmless. A file may also have changed
// again or be gone when the consumer reads it. A later event then reports that. The consumer must not read the files
// with Options.AllowStale, which Watch itself ignores.
//
// Watch retries through outages of any length, and reports them to Options.OnRetry. The sequence ends after an error
// that a retry cannot fix, such as permission_denied or not_found for a missing feed, or with the error of ctx.
func (c *Client) Watch(ctx context.Context, prefix string, o WatchOptions) iter.Seq2[WatchEvent, error] {
	o.Wait = positive(o.Wait, defaultWatchWait)
	return func(yield func(WatchEvent, error) bool) {
		// A stale listing could lack a file that was stored before the cursor, and no change would ever report it.
		w := &watcher{client: c.withoutStale(), prefix: prefix, options: o, cursor: o.After, yield: yield}
		if err := w.run(ctx); !errors.Is(err, errConsumerLeft) {
			yield(WatchEvent{}, err)
		}
	}
}

var errConsumerLeft = errors.New("the consumer has left its loop")

// watcher is one iteration of Watch.
type watcher struct {
	client  *Client
	prefix  string
	options WatchOptions
	cursor  string // follows the last page; empty before the first one, and after an expiry
	yield   func(WatchEvent, error) bool
}

// run yields events until an error occurs.
func (w *watcher) run(ctx context.Context) error {
	pause := w.client.backOff
	for {
		if w.cursor == "" {
			if err := w.begin(ctx); err != nil {
				return err
			}
		}
		switch err := w.nextPage(ctx); {
		case err == nil:
			pause = w.client.backOff
		case model.CodeOf(err) == model.CodeCursorExpired && !w.options.ChangesOnly:
			// If a feed overflows during each listing, the pauses limit the load of the repeated listings.
			if !sleep(ctx, jitter(pause)) {
				return ctx.Err()
			}
			pause = min(2*pause, maxBackOff)
			w.cursor = ""
		default:
			return err
		}
	}
}

// begin takes the current cursor, and yields a listing unless the consumer wants none.
func (w *watcher) begin(ctx context.Context) error {
	// The cursor comes first, so that the feed has every change that the listing misses.
	now, err := untilAvailable(ctx, w.client, func() (api.Changes, error) {
		return w.client.Changes(ctx, w.prefix, "", 0)
	})
	if err != nil {
		return err
	}
	if !w.options.ChangesOnly {
		if err := w.list(ctx); err != nil {
			return err
		}
	}
	return w.checkpoint(now.Cursor)
}

func (w *watcher) list(ctx context.Context) error {
	if err := w.emit(WatchEvent{Type: WatchListingBegins}); err != nil {
		return err
	}
	files := Pages(func(cursor string) ([]api.File, string, error) {
		page, err := untilAvailable(ctx, w.client, func() (api.Listing, error) {
			return w.client.listPage(ctx, w.prefix, "", cursor, pageFiles)
		})
		return page.Files, page.NextCursor, err
	})
	for file, err := range files {
		if err != nil {
			return err
		}
		event := WatchEvent{
			Type: WatchListed, Path: file.Path, Version: file.Version, SizeBytes: new(uint64(file.SizeBytes)),
			ETag: file.ETag, Tier: file.Tier,
		}
		if file.ModifiedAt != nil {
			event.At = file.ModifiedAt.Time()
		}
		if err := w.emit(event); err != nil {
			return err
		}
	}
	return w.emit(WatchEvent{Type: WatchListingEnds})
}

// nextPage waits for a page of changes, and yields them.
func (w *watcher) nextPage(ctx context.Context) error {
	began := time.Now()
	page, err := untilAvailable(ctx, w.client, func() (api.Changes, error) {
		return w.client.Changes(ctx, w.prefix, w.cursor, w.options.Wait)
	})
	if err != nil {
		return err
	}
	for _, change := range page.Changes {
		if err := w.emit(WatchEvent(change)); err != nil {
			return err
		}
	}
	if page.Cursor != w.cursor {
		return w.checkpoint(page.Cursor)
	}
	// A node that is shutting down responds without waiting, which must not cause a busy loop.
	if !sleep(ctx, w.client.backOff-time.Since(began)) {
		return ctx.Err()
	}
	return nil
}

func (w *watcher) checkpoint(cursor string) error {
	if cursor == "" { // it would look like an expiry, which ChangesOnly would skip silently
		return model.Errorf(model.CodeInternal, "watch "+w.prefix, "the response has no cursor")
	}
	w.cursor = cursor
	return w.emit(WatchEvent{Type: WatchCheckpoint, Cursor: cursor})
}

func (w *watcher) emit(event WatchEvent) error {
	if !w.yield(event, nil) {
		return errConsumerLeft
	}
	return nil
}

// untilAvailable repeats a read that has used up Options.Timeout, for as long as a later attempt may succeed.
func untilAvailable[T any](ctx context.Context, c *Client, read func() (T, error)) (T, error) {
	for pause := c.backOff; ; pause = min(2*pause, maxBackOff) {
		result, err := read()
		if err != nil && ctx.Err() != nil {
			return result, ctx.Err()
		}
		var f *failure
		if !errors.As(err, &f) || !f.retryable {
			return result, err
		}
		wait := f.err.RetryAfter + jitter(pause)
		c.onRetry(err, wait)
		if !sleep(ctx, wait) {
			return result, ctx.Err()
		}
	}
}
