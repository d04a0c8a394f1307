package hub

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/httpapi/files"
	"tiercel/internal/data/releases"
	"tiercel/messages"
)

// sendFile answers GET and HEAD of a file.
func (c call) sendFile(r *messages.Release) error {
	path := r.Directory + c.path
	row, err := c.findFile(r, c.path)
	if err != nil {
		return err
	}
	if row == nil {
		return c.noEntry(r)
	}
	h := &c.HTTP.Response.Header
	etag := `"` + oidOf(row) + `"`
	// Clients read the hash and the size from these two headers, also in a redirect.
	h.Set("X-Linked-Etag", etag)
	c.setLinkedSize(row.SizeBytes)
	// A date condition concerns the revision, and would be compared with another date after a redirect.
	hasDate := c.Headers.IfModifiedSince != nil || c.Headers.IfUnmodifiedSince != nil
	if c.probes() && c.revision != r.Id && !hasDate {
		// A client stores the body of its next GET under this ETag, so that GET must name the release by its id.
		h.Set("Location", c.filesURL()+r.Id+"/"+escape(c.path))
		h.SetStatusCode(fasthttp.StatusTemporaryRedirect)
		return nil
	}
	// The row of a mirrored release comes from the upstream's listing, and has no content. Look up the stored one.
	if c.mirrored != nil {
		if row, err = c.mirrored.storedRow(c.Context(), c.path); err != nil {
			return err
		}
	}
	// If a load's cookie or the upstream has chosen the release, the catalog does not know since when the revision
	// means it. It then counts as changed for every date that a client can have, and the response has no date.
	date := r.RefDate
	undated := c.step.release != "" || c.expanded != ""
	if undated {
		date = &messages.NameDate{UnixSeconds: math.MaxInt64, Early: true}
	}
	source, err := c.permit.Source(c.Env.Gateway, releases.StoredPath(r, path), dates.Through(date, row))
	if err != nil {
		return err
	}
	c.translateConditions(etag)
	// The upstream's commit has the file, but it has not been fetched yet.
	if row == nil {
		return c.sendFetched(etag)
	}
	if err := files.Send(c.Call, &source); err != nil {
		return err
	}
	h.SetCanonical([]byte("ETag"), []byte(etag)) // replaces that of package files, which Set would not find
	if undated {
		h.Del("Last-Modified")
	}
	c.setCacheControl(r)
	c.adaptDownload(row.SizeBytes == 0)
	h.Del("Content-Encoding") // a client must save the stored bytes
	return nil
}

// maxPlainDownloadBytes is MAX_HTTP_DOWNLOAD_SIZE of huggingface_hub.
const maxPlainDownloadBytes = 50_000_000_000

// setLinkedSize sets X-Linked-Size. huggingface_hub refuses to download a file if HEAD reports more than
// maxPlainDownloadBytes. If the header is not a number, it takes the size from the response to GET, which has no limit
// (docs/decisions/0133-no-xet-downloads.md). Omitting the header would make it read Content-Length.
func (c call) setLinkedSize(sizeBytes uint64) {
	h := &c.HTTP.Response.Header
	if sizeBytes > maxPlainDownloadBytes && c.HTTP.IsHead() && acceptsUnknownSize(string(c.HTTP.UserAgent())) {
		h.Set("X-Linked-Size", "withheld")
		h.Set("Vary", "User-Agent") // other clients need the number
		return
	}
	h.Set("X-Linked-Size", strconv.FormatUint(sizeBytes, 10))
}

// acceptsUnknownSize reports whether a client is huggingface_hub 1.31 or later.
func acceptsUnknownSize(userAgent string) bool {
	_, version, _ := strings.Cut(userAgent, "hf_hub/")
	var major, minor int
	_, err := fmt.Sscanf(version, "%d.%d", &major, &minor)
	return err == nil && (major > 1 || (major == 1 && minor >= 31))
}

// setCacheControl lets caches keep a successful response if the request names the release by its id.
func (c call) setCacheControl(r *messages.Release) {
	// Anonymous is the caller on a node without authentication. Only then may shared caches keep the response.
	value := releases.CacheControl(r, c.revision, c.Who != &model.Anonymous)
	c.HTTP.Response.Header.Set("Cache-Control", cmp.Or(value, "no-store"))
}

// sha256Of returns the SHA-256 of a file of a release in hex.
func sha256Of(row *messages.FileRow) string { return hex.EncodeToString(row.SHA256()) }

// probes reports whether the client only wants the size and the ETag of a file. @huggingface/hub uses GET for that.
func (c call) probes() bool {
	return c.HTTP.IsHead() || bytes.Contains(c.HTTP.Request.Header.Peek("Accept"), []byte("xet-fileinfo"))
}

// adaptDownload sets the headers that a client has asked for, in a successful response for a file.
func (c call) adaptDownload(empty bool) {
	h := &c.HTTP.Response.Header
	if empty && c.Headers.Range != nil { // @huggingface/hub reads the size only there
		h.Set("Content-Range", "bytes */0")
	}
	switch {
	case c.flag("noContentDisposition"):
		h.Del("Content-Disposition")
	case c.flag("download"):
		h.Set("Content-Disposition", "attachment")
	}
}

// translateConditions adapts the conditional headers for files.Send, which compares them with the ETag of the REST API
// and not with etag, the hash that hub clients know. A header that names etag does match this file, so it becomes "*",
// and If-Range is dropped so that the range applies.
func (c call) translateConditions(etag string) {
	if string(c.Headers.IfMatch) == etag {
		c.Headers.IfMatch = []byte("*")
	}
	if string(c.Headers.IfNoneMatch) == etag {
		c.Headers.IfNoneMatch = []byte("*")
	}
	if string(c.Headers.IfRange) == etag {
		c.Headers.IfRange = nil
	}
}

// findFile returns the row of a file of a release, or nil if the release has no such file. Clients remember that for
// good, so it is never the result for a release that has been deleted.
func (c call) findFile(r *messages.Release, relative string) (*messages.FileRow, error) {
	path := r.Directory + relative
	stored := releases.StoredPath(r, path)
	if relative == "" || len(stored) > model.MaxStoredPathBytes {
		return nil, nil
	}
	// A file that has not been fetched yet has no row in the catalog. Only the listing of the commit has it.
	if c.mirrored != nil {
		first, err := c.firstFile(c.Context(), r, path)
		if first.GetPath() != path {
			return nil, err
		}
		return first.Row, nil
	}
	stat, err := files.Stat(c.Context(), c.releases.Store, c.Tenant(), stored, false)
	if model.CodeOf(err) != model.CodeNotFound {
		return stat.GetRow(), err
	}
	// Confirm the absence with a listing, which fails if the release has been deleted.
	first, err := c.firstFile(c.Context(), r, path)
	if first.GetPath() == path { // the catalog that answered was behind
		return nil, model.Errorf(model.CodeUnavailable, "read hub", "the release is changing; try again")
	}
	return nil, err
}

// firstFile returns the first file of a release whose path begins with prefix, or nil. It is safe for concurrent use.
func (c call) firstFile(ctx context.Context, r *messages.Release, prefix string) (*messages.ListedFile, error) {
	page, err := c.releases.ListFiles(ctx, r, firstFileListing(prefix))
	if len(page.GetFiles()) == 0 {
		return nil, err
	}
	return page.Files[0], nil
}

func firstFileListing(prefix string) *messages.List { return &messages.List{Prefix: prefix, Limit: 1} }

func (c call) noEntry(r *messages.Release) error {
	return notFound(c.Call, entryNotFound, "the release %s of %s has no %q", releases.Label(r), r.Directory, c.path)
}
