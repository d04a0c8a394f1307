package s3

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"

	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
	"tiercel/internal/data/releases"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

// object names a bucket, an object, or a version of an object.
type object struct {
	bucket, key, version string
	address              *address // through which the request has named the key or the prefix; nil: none

	mayGet bool          // decide has allowed GetObject
	permit permit.Permit // for its content; set by issuePermit

	// The result of stat. A handler gets the same row by which its request was authorized.
	path string
	row  *messages.FileRow
	err  error
}

// stat returns the row of an object, or not_found. That includes a key that S3 allows and no path can have.
func (r *request) stat(o *object) (*messages.FileRow, error) {
	if o.row != nil || o.err != nil {
		return o.row, o.err
	}
	if o.path, o.err = pathOf(o.bucket, o.key); o.err == nil && o.address != nil {
		o.row, o.err = r.statReleased(o)
	} else if o.err == nil {
		o.row, o.err = r.statPath(o.path, o.version)
	} else if s3err.Code(o.err) == "InvalidArgument" {
		o.err = model.Errorf(model.CodeNotFound, "stat", "no file can have this key")
	}
	return o.row, o.err
}

// existing is stat with S3's errors and headers for a missing version or a delete marker.
func (r *request) existing(o *object) (*messages.FileRow, error) {
	row, err := r.stat(o)
	// A file that a mirror has not fetched yet is a conflict and not NoSuchKey, because clients cache a missing file.
	if o.address == nil {
		err = r.Mirror.ExplainMissing(r.ctx, r.releases().Tenant, o.path, err)
	} else if model.CodeOf(err) == model.CodeNotFound {
		err = cmp.Or(releases.CheckComplete(o.address.Release), err)
	}
	return row, r.versionError(o, err)
}

// readable is existing for a request that reads the object. It checks the customer's key, and adds it to r.ctx.
func (r *request) readable(o *object) (*messages.FileRow, error) {
	row, err := r.existing(o)
	if err != nil {
		return nil, err
	}
	if o.version != "" && o.version != nullVersion { // a write can replace the null version
		row = dates.OfVersion(row)
	}
	keyFor := r.sse.Key
	// The customer's key for the source of a copy comes in separate headers.
	if o == r.source {
		keyFor = r.sse.SourceKey
	}
	key, err := keyFor(row.Encryption.Request())
	if err == nil && key != nil {
		r.ctx = model.ReadingWith(r.ctx, key)
	}
	return row, err
}

// statPath returns the row of a version of a file; "" is the current one. Without a master it returns no_master.
func (r *request) statPath(path, version string) (*messages.FileRow, error) {
	id, err := parseVersion(version)
	if err != nil {
		return nil, err
	}
	reply, err := r.Store.StatVersion(r.ctx, r.Tenant, path, id, false)
	if err != nil {
		return nil, err
	}
	// The row is from a catalog that may be behind, and could be older than an acknowledged write.
	if reply.Unchecked {
		return nil, model.Errorf(model.CodeNoMaster, "stat", "there is no master at the moment; try again")
	}
	return reply.Row, nil
}

// versionError turns not_found into S3's error for a missing version or a delete marker, and sets its headers.
func (r *request) versionError(o *object, err error) error {
	if !isNotFound(err) {
		return err
	}
	marker := markerIn(err)
	if marker != "" {
		r.setHeader("x-amz-delete-marker", "true")
		r.setHeader(headerVersion, marker)
	}
	switch {
	case o.version == "":
		return s3err.NoSuchKey.With("Key", o.address.show(o.key))
	case marker != "":
		return s3err.MethodNotAllowed.With("Method", r.method).With("ResourceType", "DeleteMarker")
	}
	return s3err.New(http.StatusNotFound, "NoSuchVersion", "The specified version does not exist.").
		With("Key", o.key).With("VersionId", o.version)
}

const (
	headerVersion = "x-amz-version-id"
	nullVersion   = "null"
	// foreignVersion stands for a version id of another store. No file here has it.
	foreignVersion = model.NullVersion - 1
)

func errVersionID(text string) error {
	return s3err.InvalidArgument("versionId", text, "Invalid version id specified")
}

// parseVersion returns the catalog's id for a version id of S3, or 0 if that is empty.
func parseVersion(text string) (uint64, error) {
	if text == "" {
		return 0, nil
	}
	switch id, err := strconv.ParseUint(text, 10, 63); {
	case text == nullVersion:
		return model.NullVersion, nil
	case err == nil && id > 0:
		return id, nil
	case strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }):
		return 0, errVersionID(text)
	}
	// Any other text of letters and digits is taken for a valid id that no version has, so the client gets
	// NoSuchVersion.
	return foreignVersion, nil
}

// versionName returns the version id of a row in S3.
func versionName(row *messages.FileRow) string {
	if !row.Versioned {
		return nullVersion
	}
	return strconv.FormatUint(row.VersionID(), 10)
}

// versionHeader returns x-amz-version-id for a row, or "" if versioning never applied to it.
func versionHeader(row *messages.FileRow) string {
	// A null version has the header, too, if it was stored while versioning was suspended (it has a stamp), or if it
	// has been replaced and kept.
	if !row.Versioned && row.StoredStamp == 0 && !row.Old() {
		return ""
	}
	return versionName(row)
}

func detail(err error, name string) string {
	if e, ok := errors.AsType[*model.Error](err); ok {
		return e.Details[name]
	}
	return ""
}

// markerIn returns the version id of the delete marker that caused an error, or "".
func markerIn(err error) string { return detail(err, model.DetailDeleteMarker) }

// changed reports whether a write was rejected because a file that it needs is gone or at another version.
func changed(err error) bool { return detail(err, model.DetailReason) == "source_changed" }

func isNotFound(err error) bool { return model.CodeOf(err) == model.CodeNotFound }

// put stores a file of the caller's tenant and returns its row.
func (r *request) put(req *model.PutRequest) (*messages.FileRow, error) {
	if req.Tenant = r.Tenant; req.Body == nil {
		req.Body = http.NoBody
	}
	reply, err := r.Store.Put(r.ctx, req)
	if err != nil {
		return nil, err
	}
	return reply.Row, reply.Result.Err("put")
}

// compose joins files into one and returns its row.
func (r *request) compose(m *messages.ComposeFile) (*messages.FileRow, error) {
	result, err := r.Store.Compose(r.ctx, m)
	if err == nil {
		err = result.Err("compose")
	}
	if err != nil {
		return nil, err
	}
	row := &messages.FileRow{Version: result.Version, ModifiedUnixMs: result.ModifiedUnixMs,
		Versioned: result.Versioned}
	row.SetAttributes(m.File)
	return row, nil
}

// setAttribute changes one system attribute of the request's object.
func (r *request) setAttribute(key model.SystemKey, value string) error {
	return r.amend(&messages.ChangeVersion{
		Action: messages.ChangeVersion_SET_META, MetaName: string(key), MetaValue: value,
	})
}

// amend changes the request's object, which must exist. Its version and time stay. The caller must have looked it up.
// Unless the request names a version, the change applies to whichever one is current when it is committed.
func (r *request) amend(change *messages.ChangeVersion) error {
	change.Tenant = r.Tenant
	change.Path = r.path
	if r.version != "" {
		change.VersionId = r.row.VersionID()
	}
	if _, err := r.Store.ChangeVersion(r.ctx, change); err != nil {
		return r.versionError(r.object, err)
	}
	r.setHeader(headerVersion, versionHeader(r.row))
	return nil
}

// entries returns one page of the tenant's files. Without a master it returns no_master, not an older list: an entry
// that is missing there may have been acknowledged.
func (r *request) entries(req *messages.List) (*messages.ListReply, error) {
	req.Header = &messages.Header{CheckedOnly: true}
	req.Tenant = r.Tenant
	return r.Store.List(r.ctx, req)
}

func errCondition(header string) error { return s3err.PreconditionFailed.With("Condition", header) }

// matchesETag reports whether a header is "*" or lists the ETag of a row. The quotes are optional.
func matchesETag(header string, row *messages.FileRow) bool {
	own := strings.Trim(etagOf(row), `"`)
	for etag := range strings.SplitSeq(header, ",") {
		if etag = strings.TrimSpace(etag); etag == "*" || strings.Trim(etag, `"`) == own {
			return true
		}
	}
	return false
}

// parseDate returns the time in a header; ok is false if it is missing or malformed.
func parseDate(text string) (at time.Time, ok bool) {
	if text == "" {
		return at, false
	}
	at, err := http.ParseTime(text)
	if err != nil {
		at, err = time.Parse(time.RFC3339, text)
	}
	return at, err == nil
}

// checkRead evaluates the conditions of a read as RFC 9110, 13.2.2 does. prefix begins the names of their headers.
// fresh reports that the client already has this version.
func (r *request) checkRead(prefix string, row *messages.FileRow) (fresh bool, err error) {
	date := dates.Of(row)
	if match := r.field(prefix + "if-match"); match != "" {
		if !matchesETag(match, row) {
			return false, errCondition("If-Match")
		}
	} else if at, ok := parseDate(r.field(prefix + "if-unmodified-since")); ok && !date.UnchangedSince(at) {
		return false, errCondition("If-Unmodified-Since")
	}
	if noneMatch := r.field(prefix + "if-none-match"); noneMatch != "" {
		return matchesETag(strings.ReplaceAll(noneMatch, "W/", ""), row), nil
	}
	at, ok := parseDate(r.field(prefix + "if-modified-since"))
	return ok && date.UnchangedSince(at), nil
}

// addConditions adds If-Match and If-None-Match to a write, for the catalog to check. An ETag is resolved to the
// current version, so the write fails if another one comes in between.
func (r *request) addConditions(req *model.PutRequest) error {
	match := r.field("if-match")
	noneMatch := r.field("if-none-match")
	if match == "" && (noneMatch == "" || noneMatch == "*") {
		req.MustNotExist = noneMatch == "*"
		return nil
	}
	if err := r.mayCompare(r.object, match, noneMatch); err != nil {
		return err
	}
	switch row, err := r.statPath(req.Path, ""); {
	// A missing object meets If-None-Match with any ETag, but only while it stays missing.
	case isNotFound(err) && match == "":
		req.MustNotExist = true
	case err != nil:
		return err
	case match != "" && !matchesETag(match, row):
		return errCondition("If-Match")
	case noneMatch != "" && matchesETag(noneMatch, row):
		return errCondition("If-None-Match")
	default:
		req.IfMatch = true
		req.Versions = []uint64{row.VersionID()}
	}
	return nil
}

// span is a range of the bytes of an object.
type span struct{ from, length uint64 }

// parseRange returns the bytes that a Range header selects. ok is false for a header that S3 ignores: one that is
// missing, malformed, or has several ranges.
func parseRange(header string, size uint64) (s span, ok bool, err error) {
	spec, inBytes := strings.CutPrefix(header, "bytes=")
	first, last, ranged := strings.Cut(spec, "-")
	if !inBytes || !ranged {
		return s, false, nil
	}
	from, badFirst := strconv.ParseUint(first, 10, 63)
	to, badLast := strconv.ParseUint(last, 10, 63)
	switch {
	// "-n" means the last n bytes. For an empty object it is ignored, and not an error.
	case first == "" && badLast == nil:
		if size == 0 && to > 0 {
			return s, false, nil
		}
		from = size - min(to, size)
		to = size
	case badFirst == nil && last == "":
		to = size
	case badFirst != nil || badLast != nil || to < from:
		return s, false, nil //nolint:nilerr // S3 ignores a malformed range
	}
	if from >= size {
		return s, false, s3err.New(http.StatusRequestedRangeNotSatisfiable, "InvalidRange",
			"The requested range is not satisfiable").With("RangeRequested", header).With("ActualObjectSize", size)
	}
	return span{from, min(to, size-1) - from + 1}, true, nil
}
