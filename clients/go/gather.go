package tiercel

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"iter"
	"net/http"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

const (
	// gatherPaths is how many files one request asks for.
	gatherPaths = 1024
	// archiveEnd bounds the bytes after the last entry.
	archiveEnd = 4 << 10
	// PAX records of an entry whose file could not be read.
	paxError   = "TIERCEL.error"
	paxMessage = "TIERCEL.message"
	paxReason  = "TIERCEL.reason"
	// paxUnchecked marks an entry like the header marks a response. A node can lose its master in mid-archive.
	paxUnchecked = "TIERCEL.unchecked"
)

// Gather reads many small files with few requests. It yields one pair for each path, in their
// order: the content, or why there is none, such as not_found. The nodes compare checksums
// while they read; on the way to the client only the connection guards the content.
//
// With InRelease, all paths must be in the release's directory, and all files come from one release, even if its name
// moves meanwhile. If the release is deleted, the errors are not_found with model.ReasonNoRelease; HoldRelease prevents
// that. With Verified, the content is compared with the release's SHA-256s.
func (c *Client) Gather(ctx context.Context, paths []string) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		var broken error // of a request that has failed despite its retries; all remaining paths get it
		c := c           // replaced by one for the id of its release, once that is known
		for len(paths) > 0 {
			err := broken
			if err == nil {
				err = model.CheckStoredPath(paths[0])
			}
			if err != nil {
				if !yield(nil, err) {
					return
				}
				paths = paths[1:]
				continue
			}
			// A request ends before the next invalid path, which then gets its own error in its place in the order.
			n := 1
			for n < min(len(paths), gatherPaths) && model.CheckStoredPath(paths[n]) == nil {
				n++
			}
			g := &gathering{c: c, paths: paths[:n], yield: yield}
			broken = c.repeat(ctx, "read files", true, func(timeout time.Duration) (bool, error) {
				before := len(g.paths)
				err := g.once(ctx, timeout)
				return len(g.paths) < before, err
			})
			if g.over {
				return
			}
			c = g.c
			// After a failure, the paths in g.paths have not been yielded, and so they stay.
			paths = paths[n-len(g.paths):]
		}
	}
}

// gathering is the state of one request across retries.
type gathering struct {
	c     *Client
	paths []string // not yielded yet
	yield func([]byte, error) bool
	over  bool // the caller has ended the iteration
}

// once asks for the files that are left.
func (g *gathering) once(ctx context.Context, timeout time.Duration) error {
	k := &call{op: "read files", method: http.MethodPost, path: "/batch/read"}
	ctx, w := g.c.watchTransfer(ctx, k, timeout)
	defer w.stop()
	if err := k.carryJSON(api.BatchRead{Paths: g.paths}); err != nil {
		return err
	}
	resp, err := g.c.send(ctx, k)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	// Later requests ask for the id, because a name such as "latest" may mean another release by then. A verified
	// client has an id already, which the server must not change.
	if id := resp.Header.Get(api.HeaderReleaseID); id != "" && g.c.release != "" && g.c.manifest == nil {
		g.c = g.c.InRelease(id)
	}
	archive := tar.NewReader(&watched{Reader: resp.Body, watch: w})
	for len(g.paths) > 0 {
		h, content, err := nextFile(archive)
		if err != nil {
			return g.c.transportError(ctx, k, err)
		}
		// The node had no master when it read this file, so the file may be out of date.
		if h.PAXRecords[paxUnchecked] != "" {
			if err := g.c.checkStale(k, g.c.allowStale); err != nil {
				return err
			}
		}
		var missing *model.Error
		if code := h.PAXRecords[paxError]; code != "" {
			missing = &model.Error{Op: k.op, Code: model.Code(code), Message: h.PAXRecords[paxMessage]}
			if reason := h.PAXRecords[paxReason]; reason != "" {
				missing = missing.With(model.DetailReason, reason)
			}
		}
		// Results must be yielded in order, so drop the rest of the response. The retry begins with this path.
		if missing != nil && temporary(missing.Code) {
			return &failure{err: missing, retryable: true, server: k.server}
		}
		path := g.paths[0]
		g.paths = g.paths[1:]
		if g.c.manifest != nil && !g.c.manifest.confirms(path, content, missing) {
			missing = model.Errorf(model.CodeCorrupt, k.op,
				"the response differs from the verified release; the server or a proxy has changed it")
		}
		w.pause() // the reader may take its time
		if missing != nil {
			missing.Op = "get " + path
			g.over = !g.yield(nil, missing)
		} else {
			g.over = !g.yield(content, nil)
		}
		if g.over {
			return nil
		}
		w.moved()
	}
	_, _ = io.CopyN(io.Discard, resp.Body, archiveEnd) // so that the connection can be used again
	return nil
}

// confirms reports whether the result for a path is possible in the release that m lists.
func (m Manifest) confirms(path string, content []byte, failure *model.Error) bool {
	listed, found := m.find(path)
	if failure != nil {
		return !found || failure.Code != model.CodeNotFound || model.ReasonOf(failure) == model.ReasonNoRelease
	}
	sum := sha256.Sum256(content)
	return found && hex.EncodeToString(sum[:]) == listed.SHA256
}

// nextFile reads one entry of the archive.
func nextFile(archive *tar.Reader) (h *tar.Header, content []byte, err error) {
	h, err = archive.Next()
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return nil, nil, err
	}
	if h.Size > maxRecordBytes { // a large file: allocate only as data arrives
		content, err = io.ReadAll(archive)
		return h, content, err
	}
	content = make([]byte, h.Size)
	_, err = io.ReadFull(archive, content)
	return h, content, err
}
