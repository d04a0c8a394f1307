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

// This file has the calls that list, delete, move and copy files, and callWithin, which runs most calls with a small
// response. Their main concern is the retry after a lost response: a listing is simply repeated, a delete is repeated
// and allows for its own earlier success, and a move or a copy fails with outcome_unknown.

// pageFiles is how many entries one request for a listing asks for.
const pageFiles = model.MaxListLimit

// Entry is one line of a listing: a file, or, if a delimiter was given, a common prefix (a "directory").
type Entry struct {
	File   api.File
	Prefix string // if it is not empty, the entry is a prefix, and File is the zero value
}

// name returns the prefix or the file's path, by which entries are ordered.
func (e Entry) name() string { return cmp.Or(e.Prefix, e.File.Path) }

// List yields all files whose paths begin with prefix, in byte order. It fetches each page when the caller gets to it.
// With the delimiter "/", deeper paths are grouped as prefixes. The sequence ends after an error.
func (c *Client) List(ctx context.Context, prefix, delimiter string) iter.Seq2[Entry, error] {
	return Pages(func(cursor string) ([]Entry, string, error) {
		page, err := c.listPage(ctx, prefix, delimiter, cursor, pageFiles)
		return sortedEntries(page), page.NextCursor, err
	})
}

// Find returns the listing entry of the file at path, and reports whether there is such a file.
func (c *Client) Find(ctx context.Context, path string) (api.File, bool, error) {
	// One entry is enough, because path sorts before all longer paths that begin with it.
	page, err := c.listPage(ctx, path, "", "", 1)
	if err != nil {
		return api.File{}, false, err
	}
	if len(page.Files) == 0 || page.Files[0].Path != path {
		return api.File{}, false, nil
	}
	return page.Files[0], true, nil
}

// Holds reports whether a directory contains any file, at any depth. Its path must not end with a slash.
func (c *Client) Holds(ctx context.Context, directory string) (bool, error) {
	page, err := c.listPage(ctx, directory+"/", "", "", 1)
	return len(page.Files) > 0, err
}

// listPage returns one page of a listing. cursor is empty for the first page.
func (c *Client) listPage(ctx context.Context, prefix, delimiter, cursor string, limit int) (api.Listing, error) {
	query := given("prefix", prefix, "delimiter", delimiter, "cursor", cursor, "limit", strconv.Itoa(limit))
	return get[api.Listing](ctx, c, "list "+prefix, "/files", query)
}

// sortedEntries merges the files and the prefixes of a page, which the server lists separately, in byte order.
func sortedEntries(page api.Listing) (all []Entry) {
	for _, file := range page.Files {
		all = append(all, Entry{File: file})
	}
	for _, prefix := range page.Prefixes {
		all = append(all, Entry{Prefix: prefix})
	}
	slices.SortFunc(all, func(a, b Entry) int { return cmp.Compare(a.name(), b.name()) })
	return all
}

// Delete removes the file at path. It returns not_found if there is none.
//
// If a node stalls, Delete repeats the request at another one. The stalled node may still apply its request later, and
// delete a newer file at that path. Use DeleteIf for a path that will be written again.
func (c *Client) Delete(ctx context.Context, path string) error { return c.deleteFile(ctx, path, nil) }

// DeleteIf removes the file at path if it has this ETag. It returns precondition_failed if the path has another file,
// and not_found if it has none.
func (c *Client) DeleteIf(ctx context.Context, path, etag string) error {
	return c.delete(ctx, &call{
		op: "rm " + path, method: http.MethodDelete, path: "/files" + path, header: http.Header{"If-Match": {etag}},
	})
}

// deleteFile deletes the file at path, or the version of it that query names.
func (c *Client) deleteFile(ctx context.Context, path string, query url.Values) error {
	return c.delete(ctx, &call{op: "rm " + path, method: http.MethodDelete, path: "/files" + path, query: query})
}

// delete performs a DELETE of any resource, and retries it for at most Options.Timeout.
func (c *Client) delete(ctx context.Context, k *call) error {
	callCtx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()

	const repeatable = true
	mayHaveDeleted := false
	return c.repeat(callCtx, k.op, repeatable, func(timeout time.Duration) (progress bool, _ error) {
		attemptCtx, cancelAttempt := context.WithTimeoutCause(callCtx, timeout, errStalled)
		defer cancelAttempt()
		resp, err := c.send(attemptCtx, k)
		if err == nil {
			return false, resp.Body.Close()
		}

		var f *failure
		if errors.As(err, &f) && f.ambiguous {
			mayHaveDeleted = true
		}
		// An earlier attempt may have succeeded, and only its response was lost. Then not_found is the result of this
		// very call. Without such an attempt, the resource was missing before, and the caller must learn that.
		if mayHaveDeleted && model.CodeOf(err) == model.CodeNotFound {
			return false, nil
		}
		return false, err
	})
}

// Move renames a file, which keeps its tier. It returns conflict if to exists, unless overwrite is set.
func (c *Client) Move(ctx context.Context, from, to string, overwrite bool) error {
	return c.relocate(ctx, c.timeout, "mv", "/move", from, to, overwrite)
}

// copyBytesPerSecond is the lowest rate that Copy expects of the server.
const copyBytesPerSecond = 4 << 20

// Copy copies a file on the server. It returns conflict if to exists, unless overwrite is set. size is that of the
// file, in bytes. It only extends the timeout, because the server reports no progress while it copies.
func (c *Client) Copy(ctx context.Context, from, to string, size int64, overwrite bool) error {
	timeout := c.timeout + time.Duration(size/copyBytesPerSecond)*time.Second
	return c.relocate(ctx, timeout, "cp", "/copy", from, to, overwrite)
}

// MoveDirectory renames a directory atomically; both paths end in "/". It returns conflict if to has files, unless
// overwrite is set, and if from has releases.
func (c *Client) MoveDirectory(ctx context.Context, from, to string, overwrite bool) (api.MovedDirectory, error) {
	return doJSON[api.MovedDirectory](ctx, c, order{
		op: "mv " + from, method: http.MethodPost, path: "/move",
		body: api.Relocation{From: from, To: to, Overwrite: overwrite},
	})
}

// relocate asks the server to move or copy one file. command names the operation in errors, and route is its API path.
func (c *Client) relocate(
	ctx context.Context, timeout time.Duration, command, route, from, to string, overwrite bool,
) error {
	// The source may have been stored through S3, which allows longer paths than this API does for a new file.
	if err := model.CheckStoredPath(from); err != nil {
		return err
	}
	if err := model.CheckPath(to); err != nil {
		return err
	}

	k := &call{op: command + " " + from, method: http.MethodPost, path: route}
	// On a client that InRelease has returned, the source is the file of that release.
	body := api.Relocation{From: from, To: to, Overwrite: overwrite, FromRelease: c.release}
	if err := k.carryJSON(body); err != nil {
		return err
	}
	// After a success whose response was lost, a second attempt would report a missing source or an existing target.
	const repeatable = false
	return c.callWithin(ctx, timeout, k, repeatable, nil)
}

// callWithin performs a call whose response is small, and passes a successful response to read, which may be nil. It
// fails when no byte of a successful response has arrived for limit, all attempts together.
//
// repeatable says that the call may be carried out twice. Otherwise it is retried only after an attempt that certainly
// had no effect.
func (c *Client) callWithin(
	ctx context.Context, limit time.Duration, k *call, repeatable bool, read func(*http.Response) error,
) error {
	// A watch cancels its context after a time without progress.
	callCtx, callWatch := newWatch(ctx, limit, context.DeadlineExceeded)
	defer callWatch.stop()

	return c.repeat(callCtx, k.op, repeatable, func(timeout time.Duration) (progress bool, _ error) {
		// A repeatable call abandons a slow attempt early, and tries another server. Any other call could not be sent
		// again after that, so its attempt gets all the time of the call.
		attemptCtx := callCtx
		attemptWatch := callWatch
		if repeatable {
			attemptCtx, attemptWatch = newWatch(callCtx, timeout, errStalled)
			defer attemptWatch.stop()
		}

		resp, err := c.send(attemptCtx, k)
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		if read == nil {
			return false, nil
		}
		// Each byte that arrives is progress for both watches, so a slow response is not cut off.
		resp.Body = io.NopCloser(&watched{Reader: &watched{Reader: resp.Body, watch: attemptWatch}, watch: callWatch})
		return false, c.classifyReadError(attemptCtx, k, read(resp))
	})
}

// classifyReadError takes the error from reading the body of a response, which may be nil. A *model.Error is a verdict
// on the content, and is returned as it is. Any other error comes from the connection, and becomes a failure that can
// be retried.
func (c *Client) classifyReadError(ctx context.Context, k *call, err error) error {
	var e *model.Error
	if err != nil && !errors.As(err, &e) {
		return c.transportError(ctx, k, err)
	}
	return err
}

// DropUnreadable permanently deletes one version of a file whose content is lost. It does so only if the version is in
// tier 3, whose files can be rebuilt, is not locked, and a read of it fails now: because it is corrupt, or because it
// is stranded, with all its copies on workers that are down.
//
// It returns why the version is kept, or "" if it was deleted. With dryRun it only checks, and "" means that the
// version would be deleted.
func (c *Client) DropUnreadable(ctx context.Context, path string, version uint64, dryRun bool) (string, error) {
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

	// Read the whole content, because a worker may have returned since the caller learned of the loss. Only the two
	// errors below say that the content is gone. A timeout, for example, must not cost the file.
	_, err = c.GetVersion(ctx, path, version, discard{}, Resume{}, nil)
	if err == nil {
		return "readable", nil
	}
	var coded *model.Error
	stranded := errors.As(err, &coded) && coded.Details[model.DetailReason] == model.ReasonStranded
	corrupt := model.CodeOf(err) == model.CodeCorrupt
	if !stranded && !corrupt {
		return "", err
	}

	if dryRun {
		return "", nil
	}
	return "", c.dropVersion(ctx, path, version, info.ETag)
}

// dropVersion deletes one version of a file, current or old, so that no older version takes its place. etag is that of
// the version.
func (c *Client) dropVersion(ctx context.Context, path string, version uint64, etag string) error {
	// If the version is the current one, first delete the file in the ordinary way. With versioning this leaves a
	// delete marker, so that no older version becomes current. If the path has a newer version or no current file,
	// If-Match fails and changes nothing. In both outcomes, the version itself is deleted next.
	err := c.delete(ctx, &call{
		op: "drop " + path, method: http.MethodDelete, path: "/files" + path, header: http.Header{"If-Match": {etag}},
	})
	if err == nil || model.CodeOf(err) == model.CodePreconditionFailed {
		err = c.DeleteVersion(ctx, path, version)
	}
	// Without versioning, the first delete has already removed the version.
	if model.CodeOf(err) == model.CodeNotFound {
		return nil
	}
	return err
}

// discard is a Sink that keeps nothing.
type discard struct{}

func (discard) Write(p []byte) (int, error) { return len(p), nil }
func (discard) Restart() error              { return nil }
