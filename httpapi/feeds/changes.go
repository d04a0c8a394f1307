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
	"tiercel/messages"
)

// maxWait is the longest wait of one request. A longer one is shortened, because an empty page is always a valid
// response.
const maxWait = time.Minute

// hiddenPause limits the queries of a request that is woken by changes which its caller may not see.
const hiddenPause = 100 * time.Millisecond

// Changes answers GET /changes?prefix=&after=&wait=&limit= with the next changes, or without `after` with only the
// current cursor.
func Changes(c *request.Call) error {
	req, err := readRequest(c)
	if err != nil {
		return err
	}
	parts, err := authorize(c, req.Prefix)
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
		page, err := c.Env.Config.Changes.Read(ctx, narrowed(req, parts))
		if waited {
			// The caller may have lost rights meanwhile. That comes before any other result of the wait.
			if err := c.EndLongWait(); err != nil {
				return err
			}
			var denied error
			if parts, denied = authorize(c, req.Prefix); denied != nil {
				return denied
			}
			waited = false
		}
		if err != nil {
			return err
		}
		out := describe(page, parts, int(req.Limit))
		// A page that has only hidden changes does not end the wait. If more follow, the caller must ask again, so that
		// one request cannot make the node search a whole feed.
		if len(out.Changes) > 0 || len(page.Changes) == 0 || page.More || time.Until(deadline) <= hiddenPause {
			return c.AnswerValue(out)
		}
		// The pause is a wait, too. The next read may not wait, and the caller's rights must be checked after it.
		if err := req.BeforeWait(); err != nil {
			return err
		}
		c.Env.Config.Env.Sleep(ctx, hiddenPause) // if ctx ends, the next read fails
		req.After = page.Cursor
		req.Wait = time.Until(deadline)
	}
}

// narrowed adapts a request to a caller who may list only some parts of its prefix.
func narrowed(req changes.Request, parts []string) changes.Request {
	// Without a cursor, the prefix chooses the feed.
	if len(parts) == 0 || req.After == nil {
		return req
	}
	// The parts are sorted, so the directory that the first and the last share contains them all.
	common := parts[0]
	for !strings.HasPrefix(parts[len(parts)-1], common) {
		common = common[:strings.LastIndexByte(common[:len(common)-1], '/')+1]
	}
	if len(common) > len(req.Prefix) {
		req.Prefix = common
	}
	req.Limit = 0 // it would count hidden changes
	return req
}

// describe returns at most limit changes of a page. If there are parts, it omits the paths outside of them.
func describe(page *messages.ChangesPage, parts []string, limit int) api.Changes {
	out := api.Changes{Changes: []api.Change{}, Cursor: feed.FormatCursor(page.Cursor), More: page.More}
	for _, change := range page.Changes {
		contains := func(part string) bool {
			return change.Row.Path == part || (strings.HasSuffix(part, "/") && strings.HasPrefix(change.Row.Path, part))
		}
		if len(parts) > 0 && !slices.ContainsFunc(parts, contains) {
			continue
		}
		if len(out.Changes) == limit {
			out.Cursor = out.Changes[limit-1].Cursor
			out.More = true
			break
		}
		out.Changes = append(out.Changes, changes.Describe(change))
	}
	return out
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

// authorize returns the parts of a prefix that the caller may list: none if it may list all, and an error if it may
// list nothing. It decides as GET /files does, so that a listing and the changes after it cover the same files.
func authorize(c *request.Call, prefix string) (parts []string, _ error) {
	check := func(scope access.Scope, path string) error {
		// A policy that denies S3's listeners also holds here. May does not add a second record to the audit log.
		if !c.May(access.Listen, scope, path) {
			return c.Authorize(access.Listen, scope, path)
		}
		return c.Authorize(access.List, scope, path)
	}
	if !c.May(access.Inspect, access.Tree, prefix) {
		parts = access.Readable(c.Who, prefix)
	}
	// There are no parts if the caller may read all of the prefix, or none of it. Authorize tells which.
	if len(parts) == 0 {
		return nil, check(access.Tree, prefix)
	}
	for _, part := range parts {
		if err := check(access.ScopeOf(part), part); err != nil {
			return nil, err
		}
	}
	return parts, nil
}
