package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// noVersion stands for a tag that matches no version. Real versions are log indexes and start at 1.
const noVersion = 0

// writeConditions are the preconditions of a write. The catalog checks them when it applies the write.
type writeConditions struct {
	mustNotExist bool     // If-None-Match: *
	mustExist    bool     // If-Match: *
	versions     []uint64 // If-Match: tags; {noVersion} when none of them is ours
	// If-Unmodified-Since, zero if not sent. It becomes a version when resolveDate has run.
	unmodified time.Time
}

// readWriteConditions reads the conditional headers of a PUT or DELETE. If-Modified-Since
// is about reads and means nothing here (RFC 9110, 13.1.3).
func readWriteConditions(h *headers, mayCreate bool) (writeConditions, error) {
	var w writeConditions
	match, err := parseTagList("If-Match", h.ifMatch)
	if err != nil {
		return w, err
	}
	noneMatch, err := parseTagList("If-None-Match", h.ifNoneMatch)
	if err != nil {
		return w, err
	}
	switch {
	case noneMatch.given && (!mayCreate || !noneMatch.any):
		return w, badTag("If-None-Match takes only \"*\", and only with PUT")
	case noneMatch.any && match.given:
		return w, badTag("If-Match and If-None-Match: * cannot both hold")
	}
	w.mustNotExist, w.mustExist = noneMatch.any, match.any
	for _, t := range match.tags {
		if t.ours && !t.weak {
			w.versions = append(w.versions, t.version)
		}
	}
	if len(match.tags) > 0 && len(w.versions) == 0 {
		w.versions = []uint64{noVersion}
	}
	if !match.given { // If-Match is exact, and decides alone (RFC 9110, 13.1.4)
		w.unmodified = parseDate(h.ifUnmodifiedSince)
	}
	return w, nil
}

// resolveDate replaces If-Unmodified-Since by a condition on the version that is there now,
// so that the log judges it together with the write. It returns precondition_failed if that
// version is newer than the date.
func (w *writeConditions) resolveDate(ctx context.Context, gw Gateway, tenant, path string) error {
	if w.unmodified.IsZero() || w.mustNotExist {
		return nil
	}
	stat, err := statFile(ctx, gw, tenant, path, false)
	switch {
	case model.CodeOf(err) == model.CodeNotFound:
		w.mustNotExist = true
	case err != nil:
		return err
	case lastModified(stat.Row).After(w.unmodified):
		return model.Errorf(model.CodePreconditionFailed, "read conditions",
			"the file was modified after the date in If-Unmodified-Since")
	default:
		w.versions = []uint64{stat.Row.Version}
	}
	return nil
}

// precheck returns precondition_failed if the conditions do not hold now, so that the body need not be sent. The
// catalog still checks them at the commit. It refuses nothing if the file's state is uncertain, or if the write has an
// idempotency key: an earlier attempt may be why the conditions no longer hold.
func (w *writeConditions) precheck(ctx context.Context, gw Gateway, req *model.PutRequest) error {
	if w.message() == nil || req.IdempotencyKey != "" {
		return nil
	}
	stat, err := statFile(ctx, gw, req.Tenant, req.Path, false)
	if err != nil && model.CodeOf(err) != model.CodeNotFound || stat.GetUnchecked() {
		return nil
	}
	now := stat.GetRow().GetVersion() // 0: there is no file
	if !(w.mustNotExist && now != 0 || w.mustExist && now == 0 ||
		len(w.versions) > 0 && (now == 0 || !slices.Contains(w.versions, now))) {
		return nil
	}
	return model.Errorf(model.CodePreconditionFailed, "read conditions",
		"the file is at version %d (0: there is none), which the condition excludes", now).
		With(model.DetailReason, "precondition").With("current_version", strconv.FormatUint(now, 10))
}

// message is the form of the conditions in a command, nil for none.
func (w writeConditions) message() *messages.Conditions {
	if !w.mustNotExist && !w.mustExist && len(w.versions) == 0 {
		return nil
	}
	return &messages.Conditions{MustNotExist: w.mustNotExist, MustExist: w.mustExist, Versions: w.versions}
}

// readConditions are the preconditions of a GET or HEAD.
type readConditions struct {
	match, noneMatch     tagList
	modified, unmodified time.Time // zero: not sent
	ifRange              tagList
	ifRangeDate          time.Time
}

// parseReadConditions reads the conditional headers of a GET or HEAD. A malformed date (RFC 9110, 13.1.3),
// If-None-Match or If-Range is ignored, and the whole file is sent. A malformed If-Match is refused, since its sender
// wants one version and no other.
func parseReadConditions(h *headers) (c readConditions, err error) {
	if h.ifMatch == nil && h.ifNoneMatch == nil && h.ifModifiedSince == nil && h.ifUnmodifiedSince == nil &&
		h.ifRange == nil {
		return c, nil
	}
	if c.match, err = parseTagList("If-Match", h.ifMatch); err != nil {
		return c, err
	}
	if c.noneMatch, err = parseTagList("If-None-Match", h.ifNoneMatch); err != nil {
		c.noneMatch = tagList{given: true}
	}
	c.modified, c.unmodified = parseDate(h.ifModifiedSince), parseDate(h.ifUnmodifiedSince)
	if c.ifRangeDate = parseDate(h.ifRange); h.ifRange != nil && c.ifRangeDate.IsZero() {
		c.ifRange.given = true
		if tag, rest, ok := cutTag(h.ifRange); ok && len(rest) == 0 {
			c.ifRange.tags = []entityTag{tag}
		}
	}
	return c, nil
}

// verdict is the result of a read's conditions.
type verdict int

const (
	proceed verdict = iota
	notModified
	failed
)

// evaluate evaluates the conditions against a row in the order of RFC 9110, 13.2.2.
// Dates are compared in whole seconds, as Last-Modified is sent.
func (c *readConditions) evaluate(row *messages.FileRow) verdict {
	modified := lastModified(row)
	switch {
	case c.match.given && !c.match.matches(row, false):
		return failed
	case !c.match.given && !c.unmodified.IsZero() && modified.After(c.unmodified):
		return failed
	case c.noneMatch.given && c.noneMatch.matches(row, true):
		return notModified
	case !c.noneMatch.given && !c.modified.IsZero() && !modified.After(c.modified):
		return notModified
	}
	return proceed
}

// rangeHolds reports whether a Range may be honoured: If-Range is absent or
// names exactly this version.
func (c *readConditions) rangeHolds(row *messages.FileRow) bool {
	switch {
	case c.ifRange.given:
		return c.ifRange.matches(row, false)
	case !c.ifRangeDate.IsZero():
		return lastModified(row).Equal(c.ifRangeDate)
	}
	return true
}

// lastModified is the time of a file's last write, in whole seconds.
func lastModified(row *messages.FileRow) time.Time {
	return time.Unix(row.ModifiedUnixMs/1000, 0).UTC()
}

// parseDate returns the date in a conditional header. It returns zero, which is no
// condition, if the header was not sent or holds no HTTP date.
func parseDate(value []byte) time.Time {
	if len(value) == 0 {
		return time.Time{} // ParseTime would try three layouts
	}
	t, err := http.ParseTime(string(value))
	if err != nil {
		return time.Time{}
	}
	return t
}
