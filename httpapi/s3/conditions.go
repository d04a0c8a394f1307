package s3

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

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
	if match := r.field(prefix + "if-match"); match != "" {
		if !matchesETag(match, row) {
			return false, errCondition("If-Match")
		}
	} else if at, ok := parseDate(r.field(prefix + "if-unmodified-since")); ok && modified(row).After(at) {
		return false, errCondition("If-Unmodified-Since")
	}
	if noneMatch := r.field(prefix + "if-none-match"); noneMatch != "" {
		return matchesETag(strings.ReplaceAll(noneMatch, "W/", ""), row), nil
	}
	at, ok := parseDate(r.field(prefix + "if-modified-since"))
	return ok && !modified(row).After(at), nil
}

// addConditions adds If-Match and If-None-Match to a write, for the catalog to check. An ETag is resolved to the
// current version, so the write fails if another one comes in between.
func (r *request) addConditions(req *model.PutRequest) error {
	match, noneMatch := r.field("if-match"), r.field("if-none-match")
	if match == "" && (noneMatch == "" || noneMatch == "*") {
		req.MustNotExist = noneMatch == "*"
		return nil
	}
	switch row, err := r.statPath(req.Path, ""); {
	case isNotFound(err) && match == "":
		req.MustNotExist = true
	case err != nil:
		return err
	case match != "" && !matchesETag(match, row):
		return errCondition("If-Match")
	case noneMatch != "" && matchesETag(noneMatch, row):
		return errCondition("If-None-Match")
	default:
		req.IfMatch, req.Versions = true, []uint64{row.VersionID()}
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
	case first == "" && badLast == nil:
		if size == 0 && to > 0 {
			return s, false, nil
		}
		from, to = size-min(to, size), size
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
