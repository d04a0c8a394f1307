package feeds

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/feed"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/changes"
)

// maxWait is the longest wait of one request. A longer one is shortened, because an empty page is always a valid
// response.
const maxWait = time.Minute

// Changes answers GET /changes?prefix=&after=&wait=&limit= with the next changes, or without `after` with only the
// current cursor.
func Changes(c *request.Call) error {
	req, err := readRequest(c)
	if err != nil {
		return err
	}
	listable, err := authorize(c, req.Prefix)
	if err != nil {
		return err
	}
	waited := false
	req.BeforeWait = func() error {
		waited = true
		return c.BeginLongWait()
	}
	ctx := c.Within(req.Wait + c.Env.Config.RequestTimeout)
	deadline := c.Start.Add(req.Wait)
	for {
		page, err := c.Env.Config.Changes.Read(ctx, req)
		if waited {
			// The caller may have lost rights meanwhile. That comes before any other result of the wait.
			if err := c.EndLongWait(); err != nil {
				return err
			}
			var denied error
			if listable, denied = authorize(c, req.Prefix); denied != nil {
				return denied
			}
			waited = false
		}
		if err != nil {
			return err
		}
		out := api.Changes{Changes: []api.Change{}, Cursor: feed.FormatCursor(page.Cursor), More: page.More}
		for _, change := range page.Changes {
			if listable(change.Row.Path) {
				out.Changes = append(out.Changes, changes.Describe(change))
			}
		}
		// A page that has only changes which the caller may not see does not end its wait.
		req.After = page.Cursor
		req.Wait = time.Until(deadline)
		if len(out.Changes) > 0 || len(page.Changes) == 0 || req.Wait <= 0 {
			return c.AnswerValue(out)
		}
	}
}

func readRequest(c *request.Call) (req changes.Request, err error) {
	req = changes.Request{Tenant: c.Tenant(), Prefix: cmp.Or(c.Params["prefix"], "/")}
	if err := model.CheckPrefix(req.Prefix); err != nil {
		return req, err
	}
	// An empty cursor is malformed, too. Taking it for none would skip all changes so far.
	if text, given := c.Params["after"]; given {
		if req.After, err = feed.ParseCursor(text); err != nil {
			return req, err
		}
	}
	if text, given := c.Params["wait"]; given {
		wait, err := time.ParseDuration(text)
		if err != nil || wait < 0 {
			return req, parse.BadQuery(`"wait" must be a duration, such as "30s"`)
		}
		req.Wait = min(wait, maxWait)
	}
	req.Limit, err = c.Limit(feed.MaxPageChanges, feed.MaxPageChanges)
	return req, err
}

// authorize returns which paths with a prefix the caller may list, or an error if none. It decides as GET /files does,
// so that a listing and the changes after it cover the same files.
func authorize(c *request.Call, prefix string) (listable func(path string) bool, _ error) {
	var parts []string
	if !c.May(access.Inspect, access.Tree, prefix) {
		parts = access.Readable(c.Who, prefix)
	}
	// There are no parts if the caller may read all of the prefix, or none of it. Authorize tells which.
	if len(parts) == 0 {
		return func(string) bool { return true }, c.Authorize(access.List, access.Tree, prefix)
	}
	for _, part := range parts {
		if err := c.Authorize(access.List, access.ScopeOf(part), part); err != nil {
			return nil, err
		}
	}
	return func(path string) bool {
		return slices.ContainsFunc(parts, func(part string) bool {
			return path == part || (strings.HasSuffix(part, "/") && strings.HasPrefix(path, part))
		})
	}, nil
}
