package files

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/internal/data/download"
	"tiercel/internal/data/releases"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

// MaxResolves bounds how often a read starts over because its version went away.
const MaxResolves = 4

// Get answers GET and HEAD /files/{path}: the content, a part of it, or with
// ?receipt where it is.
func Get(c *request.Call) error {
	_, path, err := c.FilePath(model.CheckStoredPath)
	if err != nil {
		return err
	}
	return sendFile(c, path)
}

// fileRead is what a read asks for.
type fileRead struct {
	path    string // as the user names it
	version uint64 // 0: the current one
	receipt bool
	locate  bool // large content is answered with its holders
	permit  permit.Permit
	refDate *messages.NameDate // of the ref through which a release is read; nil: the file's own date applies
}

// sendFile answers with a file as the headers and the query ask.
func sendFile(c *request.Call, path string) (err error) {
	read := fileRead{path: path}
	if read.receipt, err = parse.HasFlag(c.Query, "receipt"); err != nil {
		return err
	}
	if read.locate, err = parse.HasFlag(c.Query, "locate"); err != nil {
		return err
	}
	var release *string
	if read.version, release, err = requestedState(c.Query); err != nil {
		return err
	}
	op := access.Read
	if read.version != 0 {
		op = access.ReadVersion
	}
	if read.permit, err = c.Permit(op, access.File, path); err != nil {
		return err
	}
	if release != nil {
		return sendReleased(c, read, *release)
	}
	if err = sendStored(c, read, path); err == nil {
		return nil
	}
	// A file that the mirror has not fetched yet gets a conflict in place of not_found, which clients would cache. Any
	// other error stays as it is.
	return c.Env.Config.Mirror.ExplainMissing(c.Context(), c.Tenant(), path, err)
}

// sendStored answers with the row at path, which differs from read.path for a file of a release.
func sendStored(c *request.Call, read fileRead, path string) error {
	cond, err := parseReadConditions(&c.Headers)
	if err != nil {
		return err
	}
	ctx := c.SharedContext(&c.Env.Gets, c.Env.Config.RequestTimeout)
	tenant := c.Tenant()
	if read.receipt {
		return getReceipt(c, ctx, read, path)
	}
	// The file can be replaced between its lookup and the first read. Nothing has been sent then, so start over.
	for range MaxResolves {
		stat, err := StatVersion(ctx, c.Env.Gateway, tenant, path, read.version, false)
		if err != nil {
			return err
		}
		c.SetConsistencyHeader(stat.Unchecked)
		src, err := read.permit.Source(c.Env.Gateway, path, dates.Through(read.refDate, stat.Row))
		if err != nil {
			return err
		}
		if read.locate {
			err = sendLocations(c, ctx, &src, &cond, stat.Volumes)
		} else {
			err = sendVersion(c, ctx, &src, &cond)
		}
		if err == nil && path != read.path { // a file of a release
			c.HTTP.Response.Header.Set(api.HeaderSHA256, hex.EncodeToString(stat.Row.SHA256()))
		}
		if !errors.Is(err, download.ErrVersionGone) {
			return err
		}
	}
	return model.Errorf(model.CodeUnavailable, "get",
		"the file was replaced %d times while it was read; try again", MaxResolves)
}

// Send answers with a file that is never replaced, as the headers ask.
func Send(c *request.Call, src *download.Source) error {
	cond, err := parseReadConditions(&c.Headers)
	if err == nil {
		err = sendVersion(c, c.Context(), src, &cond)
	}
	if errors.Is(err, download.ErrVersionGone) {
		return model.Errorf(model.CodeUnavailable, "get", "the file was deleted while it was read")
	}
	return err
}

// Stat asks for a row and unwraps the answer.
func Stat(ctx context.Context, gw releases.Store, tenant, path string, withVolumes bool) (*messages.StatReply, error) {
	stat, err := gw.Stat(ctx, tenant, path, withVolumes)
	switch {
	case err != nil:
		return nil, err
	case stat.GetError() != nil:
		return nil, stat.Error.Err("stat")
	case stat.GetRow() == nil:
		return nil, model.Errorf(model.CodeNotFound, "stat", "there is no file at this path")
	}
	return stat, nil
}

// getReceipt answers with the receipt as it stands now.
func getReceipt(c *request.Call, ctx context.Context, read fileRead, path string) error {
	stat, err := StatVersion(ctx, c.Env.Gateway, c.Tenant(), path, read.version, true)
	if err != nil {
		return err
	}
	r := CurrentReceipt(c, ctx, path, stat)
	r.path = read.path
	r.Answer(c, fasthttp.StatusOK)
	c.SetConsistencyHeader(stat.Unchecked)
	return nil
}

// sendVersion answers with one version of a file as the conditions and the range
// ask. Nothing is set before the first piece of content is there.
func sendVersion(c *request.Call, ctx context.Context, src *download.Source, cond *readConditions) error {
	row := src.Row
	switch cond.evaluate(row) {
	case failed:
		return model.Errorf(model.CodePreconditionFailed, "get", "the file is not the version that was asked for")
	case notModified:
		c.HTTP.Response.SetStatusCode(fasthttp.StatusNotModified)
		fileHeaders(c, row, false)
		return nil
	}
	if c.HTTP.IsHead() {
		fileHeaders(c, row, true)
		c.HTTP.Response.Header.SetContentLength(int(row.SizeBytes))
		return nil
	}
	var spans []parse.Span
	if c.Headers.Range != nil && cond.rangeHolds(row) {
		var err error
		if spans, err = parse.Range(c.Headers.Range, int64(row.SizeBytes)); err != nil {
			return err
		}
	}
	// spans is nil without a Range, and also if If-Range names another version. The whole file is sent then.
	if spans == nil && row.SizeBytes <= request.SmallFileBytes {
		return sendSmall(c, ctx, src)
	}
	return sendStream(c, ctx, src, spans)
}

// smallBody holds a small file until its response is sent. Unlike the buffer of a connection, the one that the previous
// response has released is usually still in the processor's cache.
type smallBody [request.SmallFileBytes]byte

var smallBodies = sync.Pool{New: func() any { return new(smallBody) }}

type smallBodyKey struct{}

// Close implements io.Closer. fasthttp closes the values of a request after it has sent the response.
func (b *smallBody) Close() error {
	smallBodies.Put(b)
	return nil
}

// sendSmall answers with a whole file from memory.
func sendSmall(c *request.Call, ctx context.Context, src *download.Source) error {
	buf := smallBodies.Get().(*smallBody)
	content, err := src.ReadAll(ctx, buf[:0])
	if err != nil {
		return err
	}
	c.HTTP.SetUserValue(smallBodyKey{}, buf)
	c.HTTP.Response.SetBodyRaw(content)
	fileHeaders(c, src.Row, true)
	return nil
}

// fileHeaders sets the headers that describe a file. whole adds the checksum of
// the content, which would be misleading in a partial response.
func fileHeaders(c *request.Call, row *messages.FileRow, whole bool) {
	h := &c.HTTP.Response.Header
	versionHeaders(c, row)
	h.SetContentType(contentTypeOf(row))
	var buf [64]byte
	h.SetCanonical(headerLastModified, fasthttp.AppendHTTPDate(buf[:0], dates.Of(row).Shown(time.Now())))
	if row.Date != nil { // clients that compare a HEAD with a listing need the time that the listing has
		h.SetCanonical(headerWrittenAt, fasthttp.AppendHTTPDate(buf[:0], time.UnixMilli(row.ModifiedUnixMs)))
	}
	h.SetCanonical(headerTier, strconv.AppendUint(buf[:0], uint64(row.Tier), 10))
	h.SetCanonical(headerAcceptRanges, valueBytes)
	// If a file is encrypted with a client's own key (SSE-C), its checksum would confirm a guess of the content.
	if whole && !row.NeedsCustomerKey() {
		h.SetCanonical(headerChecksum, parse.AppendChecksum(buf[:0], row.Crc32C))
	}
	// The content comes from a client and shares its origin with the dashboard: a browser must neither guess its type
	// nor run it.
	h.SetCanonical(HeaderNoSniff, ValueNoSniff)
	h.SetCanonical(HeaderPolicy, valueSandbox)
	meta := model.DecodeMeta(row.Meta)
	for name, value := range meta.User {
		h.Set("X-Meta-"+name, value)
	}
	for i, value := range meta.Headers {
		if value != "" {
			h.Set(model.HeaderNames[i], value)
		}
	}
	lockHeaders(row, h)
}

func contentTypeOf(row *messages.FileRow) string {
	return cmp.Or(model.DecodeContentType(row.ContentType), "application/octet-stream")
}

var (
	headerLastModified = []byte("Last-Modified")
	headerWrittenAt    = []byte("X-Storage-Written-At")
	headerTier         = []byte("X-Storage-Tier")
	headerAcceptRanges = []byte("Accept-Ranges")
	headerChecksum     = []byte("X-Checksum-Crc32c")
	HeaderNoSniff      = []byte("X-Content-Type-Options")
	HeaderPolicy       = []byte("Content-Security-Policy")
	valueBytes         = []byte("bytes")
	ValueNoSniff       = []byte("nosniff")
	valueSandbox       = []byte("sandbox")
)
