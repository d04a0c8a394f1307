package tiercel

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// pageFiles is how many entries one request for a listing asks for.
const pageFiles = model.MaxListLimit

// Entry is one line of a listing: a file, or a common prefix (a "directory")
// when a delimiter was given.
type Entry struct {
	File   api.File
	Prefix string // not empty: this is a prefix
}

// name is what entries are ordered by.
func (e Entry) name() string { return cmp.Or(e.Prefix, e.File.Path) }

// List yields everything below prefix in byte order, page by page as it is consumed. With delimiter "/" deeper paths
// are grouped as prefixes. It ends after an error.
func (c *Client) List(ctx context.Context, prefix, delimiter string) iter.Seq2[Entry, error] {
	return Pages(func(cursor string) ([]Entry, string, error) {
		p, err := c.listPage(ctx, prefix, delimiter, cursor, pageFiles)
		return entries(p), p.NextCursor, err
	})
}

// Find returns the listing entry of the file at path, if there is one.
func (c *Client) Find(ctx context.Context, path string) (api.File, bool, error) {
	// In byte order nothing that begins with path comes before path itself.
	p, err := c.listPage(ctx, path, "", "", 1)
	if err != nil || len(p.Files) == 0 || p.Files[0].Path != path {
		return api.File{}, false, err
	}
	return p.Files[0], true, nil
}

// Holds reports whether a directory contains any file. Its path must not end with a slash.
func (c *Client) Holds(ctx context.Context, directory string) (bool, error) {
	p, err := c.listPage(ctx, directory+"/", "", "", 1)
	return len(p.Files) > 0, err
}

func (c *Client) listPage(ctx context.Context, prefix, delimiter, cursor string, limit int) (api.Listing, error) {
	query := given("prefix", prefix, "delimiter", delimiter, "cursor", cursor, "limit", strconv.Itoa(limit))
	return get[api.Listing](ctx, c, "list "+prefix, "/files", query)
}

// entries merges the files and the prefixes of a page in byte order.
func entries(p api.Listing) (all []Entry) {
	for _, file := range p.Files {
		all = append(all, Entry{File: file})
	}
	for _, prefix := range p.Prefixes {
		all = append(all, Entry{Prefix: prefix})
	}
	slices.SortFunc(all, func(a, b Entry) int { return cmp.Compare(a.name(), b.name()) })
	return all
}

// Delete removes the file at path; not_found if there is none.
func (c *Client) Delete(ctx context.Context, path string) error { return c.remove(ctx, path, nil) }

func (c *Client) remove(ctx context.Context, path string, query url.Values) error {
	return c.delete(ctx, &call{op: "rm " + path, method: http.MethodDelete, path: "/files" + path, query: query})
}

func (c *Client) delete(ctx context.Context, k *call) error {
	whole, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	perhapsDone := false
	return c.repeat(whole, k.op, true, func(timeout time.Duration) (bool, error) {
		ctx, end := context.WithTimeoutCause(whole, timeout, errStalled)
		defer end()
		resp, err := c.send(ctx, k)
		if err == nil {
			return false, resp.Body.Close()
		}
		var f *failure
		if errors.As(err, &f) && f.ambiguous {
			perhapsDone = true
		}
		if perhapsDone && model.CodeOf(err) == model.CodeNotFound {
			return false, nil // an earlier attempt has done it, only its answer was lost
		}
		return false, err
	})
}

// copyBytesPerSecond is the rate from which the timeout of Copy is computed, since the server reports no progress.
const copyBytesPerSecond = 4 << 20

// Move renames a file; the tier stays. Copy copies it, of the given size, on the
// server. Both refuse an existing target with conflict unless overwrite is set.
func (c *Client) Move(ctx context.Context, from, to string, overwrite bool) error {
	return c.transferOnServer(ctx, c.timeout, "mv", "/move", from, to, overwrite)
}

// Copy is described at Move.
func (c *Client) Copy(ctx context.Context, from, to string, size int64, overwrite bool) error {
	timeout := c.timeout + time.Duration(size/copyBytesPerSecond)*time.Second
	return c.transferOnServer(ctx, timeout, "cp", "/copy", from, to, overwrite)
}

// MoveDirectory renames a directory atomically; both paths end in "/". It returns conflict if to has files, unless
// overwrite is set, and if from has releases.
func (c *Client) MoveDirectory(ctx context.Context, from, to string, overwrite bool) (api.MovedDirectory, error) {
	return doJSON[api.MovedDirectory](ctx, c, order{
		op: "mv " + from, method: http.MethodPost, path: "/move",
		body: api.Relocation{From: from, To: to, Overwrite: overwrite},
	})
}

func (c *Client) transferOnServer(
	ctx context.Context, timeout time.Duration, action, route, from, to string, overwrite bool,
) error {
	if err := model.CheckStoredPath(from); err != nil {
		return err
	}
	if err := model.CheckPath(to); err != nil {
		return err
	}
	k := &call{op: action + " " + from, method: http.MethodPost, path: route}
	body := api.Relocation{From: from, To: to, Overwrite: overwrite, FromRelease: c.release}
	if err := k.carryJSON(body); err != nil {
		return err
	}
	return c.within(ctx, timeout, k, false, nil)
}

// simple performs a call whose answer is small. All its attempts end after Timeout without a byte of it.
func (c *Client) simple(ctx context.Context, k *call, repeatable bool, use func(*http.Response) error) error {
	return c.within(ctx, c.timeout, k, repeatable, use)
}

func (c *Client) within(
	ctx context.Context, limit time.Duration, k *call, repeatable bool, use func(*http.Response) error,
) error {
	whole, all := newWatch(ctx, limit, context.DeadlineExceeded)
	defer all.stop()
	return c.repeat(whole, k.op, repeatable, func(timeout time.Duration) (bool, error) {
		ctx, one := whole, all
		if repeatable {
			ctx, one = newWatch(whole, timeout, errStalled)
			defer one.stop()
		}
		resp, err := c.send(ctx, k)
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		if use == nil {
			return false, nil
		}
		resp.Body = io.NopCloser(&watched{Reader: &watched{Reader: resp.Body, watch: one}, watch: all})
		return false, c.explained(ctx, k, use(resp))
	})
}

// explained wraps an error from reading an answer, so that a connection error can be retried.
func (c *Client) explained(ctx context.Context, k *call, err error) error {
	var e *model.Error
	if err != nil && !errors.As(err, &e) {
		return c.transportError(ctx, k, err)
	}
	return err
}

// DropUnreadable permanently deletes one version of a file if it is in tier 3, is not locked, and a read of it fails
// because it is stranded or corrupt. Otherwise it returns why the version is kept. With dryRun it only checks.
func (c *Client) DropUnreadable(ctx context.Context, path string, version uint64, dryRun bool) (string, error) {
	op := "drop " + path
	info, err := c.HeadVersion(ctx, path, version)
	switch {
	case model.CodeOf(err) == model.CodeNotFound:
		return "replaced or deleted meanwhile", nil
	case err != nil:
		return "", err
	case info.Tier != "3":
		return "not in tier 3", nil
	case info.Lock.LegalHold || info.Lock.RetainUntil.Time().After(time.Now()):
		return "locked", nil
	}
	_, err = c.GetVersion(ctx, path, version, discard{}, Resume{}, nil)
	var why *model.Error
	stranded := errors.As(err, &why) && why.Details[model.DetailReason] == model.ReasonStranded
	switch {
	case err == nil:
		return "readable", nil
	case !stranded && model.CodeOf(err) != model.CodeCorrupt:
		return "", err
	case dryRun:
		return "", nil
	}
	// Delete the current file first. With versioning this leaves a marker, so that no older version becomes current.
	err = c.delete(ctx, &call{
		op: op, method: http.MethodDelete, path: "/files" + path, header: http.Header{"If-Match": {info.ETag}},
	})
	if err == nil || model.CodeOf(err) == model.CodePreconditionFailed {
		err = c.DeleteVersion(ctx, path, version)
	}
	if model.CodeOf(err) == model.CodeNotFound {
		return "", nil
	}
	return "", err
}

// discard is a Sink that keeps nothing.
type discard struct{}

func (discard) Write(p []byte) (int, error) { return len(p), nil }
func (discard) Restart() error              { return nil }
