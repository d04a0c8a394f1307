package files

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/dates"
	"tiercel/cluster/model"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// noVersion stands for a tag that matches no version. Real versions are log indexes and start at 1.
const noVersion = 0

// WriteConditions are the preconditions of a write. The catalog checks them when it applies the write.
type WriteConditions struct {
	mustNotExist bool     // If-None-Match: *
	mustExist    bool     // If-Match: *
	versions     []uint64 // If-Match: tags; {noVersion} when none of them is ours
	// If-Unmodified-Since, zero if not sent. It becomes a version when ResolveDate has run.
	unmodified time.Time
}

// ReadWriteConditions reads the conditional headers of a PUT or DELETE. If-Modified-Since
// is about reads and means nothing here (RFC 9110, 13.1.3).
func ReadWriteConditions(h *parse.Headers, mayCreate bool) (WriteConditions, error) {
	var w WriteConditions
	match, err := parse.ReadTagList("If-Match", h.IfMatch)
	if err != nil {
		return w, err
	}
	noneMatch, err := parse.ReadTagList("If-None-Match", h.IfNoneMatch)
	if err != nil {
		return w, err
	}
	switch {
	case noneMatch.Given && (!mayCreate || !noneMatch.Any):
		return w, parse.BadTag("If-None-Match takes only \"*\", and only with PUT")
	case noneMatch.Any && match.Given:
		return w, parse.BadTag("If-Match and If-None-Match: * cannot both hold")
	}
	w.mustNotExist = noneMatch.Any
	w.mustExist = match.Any
	for _, t := range match.Tags {
		// If-Match compares strongly, so a weak tag, or one that this server has not made, matches nothing.
		if t.Ours && !t.Weak {
			w.versions = append(w.versions, t.Version)
		}
	}
	if len(match.Tags) > 0 && len(w.versions) == 0 {
		w.versions = []uint64{noVersion}
	}
	if !match.Given { // If-Match is exact, and decides alone (RFC 9110, 13.1.4)
		w.unmodified = parseDate(h.IfUnmodifiedSince)
	}
	return w, nil
}

// ResolveDate replaces If-Unmodified-Since by a condition on the version that is there now,
// so that the log judges it together with the write. It returns precondition_failed if that
// version is newer than the date.
func (w *WriteConditions) ResolveDate(ctx context.Context, c *request.Call, path string) error {
	// With If-None-Match: *, the write succeeds only where there is no file, and so no date to compare.
	if w.unmodified.IsZero() || w.mustNotExist {
		return nil
	}
	// The result reveals the file's date, as a HEAD would.
	if err := c.Authorize(access.Describe, access.File, path); err != nil {
		return err
	}
	stat, err := Stat(ctx, c.Env.Gateway, c.Tenant(), path, false)
	switch {
	case model.CodeOf(err) == model.CodeNotFound:
		// Without a file the condition holds, but only as long as nobody creates one before the commit.
		w.mustNotExist = true
	case err != nil:
		return err
	case !dates.Of(stat.Row).UnchangedSince(w.unmodified):
		return model.Errorf(model.CodePreconditionFailed, "read conditions",
			"the file was modified after the date in If-Unmodified-Since")
	default:
		w.versions = []uint64{stat.Row.VersionID()}
	}
	return nil
}

// precheck returns precondition_failed if the conditions do not hold now, so that the body need not be sent. The
// catalog still checks them at the commit. It refuses nothing if the file's state is uncertain, or if the write has an
// idempotency key: an earlier attempt may be why the conditions no longer hold.
func (w *WriteConditions) precheck(ctx context.Context, gw backend.Gateway, req *model.PutRequest) error {
	if w.Message() == nil || req.IdempotencyKey != "" {
		return nil
	}
	stat, err := Stat(ctx, gw, req.Tenant, req.Path, false)
	if (err != nil && model.CodeOf(err) != model.CodeNotFound) || stat.GetUnchecked() {
		return nil
	}
	now := stat.GetRow().GetVersion() // 0: there is no file
	if !((w.mustNotExist && now != 0) || (w.mustExist && now == 0) ||
		(len(w.versions) > 0 && !stat.GetRow().MatchesAny(w.versions))) {
		return nil
	}
	return model.Errorf(model.CodePreconditionFailed, "read conditions",
		"the file is at version %d (0: there is none), which the condition excludes", now).
		With(model.DetailReason, "precondition").With("current_version", strconv.FormatUint(now, 10))
}

// Message is the form of the conditions in a command, nil for none.
func (w WriteConditions) Message() *messages.Conditions {
	if !w.mustNotExist && !w.mustExist && len(w.versions) == 0 {
		return nil
	}
	return &messages.Conditions{MustNotExist: w.mustNotExist, MustExist: w.mustExist, Versions: w.versions}
}

// readConditions are the preconditions of a GET or HEAD.
type readConditions struct {
	match, noneMatch     parse.TagList
	modified, unmodified time.Time // zero: not sent
	ifRange              parse.TagList
	ifRangeDate          time.Time
}

// parseReadConditions reads the conditional headers of a GET or HEAD. A malformed date (RFC 9110, 13.1.3),
// If-None-Match or If-Range is ignored, and the whole file is sent. A malformed If-Match is refused, since its sender
// wants one version and no other.
func parseReadConditions(h *parse.Headers) (c readConditions, err error) {
	if h.IfMatch == nil && h.IfNoneMatch == nil && h.IfModifiedSince == nil && h.IfUnmodifiedSince == nil &&
		h.IfRange == nil {
		return c, nil
	}
	if c.match, err = parse.ReadTagList("If-Match", h.IfMatch); err != nil {
		return c, err
	}
	if c.noneMatch, err = parse.ReadTagList("If-None-Match", h.IfNoneMatch); err != nil {
		// An empty list matches nothing, and still overrides If-Modified-Since.
		c.noneMatch = parse.TagList{Given: true}
	}
	c.modified = parseDate(h.IfModifiedSince)
	c.unmodified = parseDate(h.IfUnmodifiedSince)
	if c.ifRangeDate = parseDate(h.IfRange); h.IfRange != nil && c.ifRangeDate.IsZero() {
		// If-Range is no date, so it must be a tag. If it is neither, the list stays empty and matches nothing.
		c.ifRange.Given = true
		if tag, rest, ok := parse.CutTag(h.IfRange); ok && len(rest) == 0 {
			c.ifRange.Tags = []parse.EntityTag{tag}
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
func (c *readConditions) evaluate(row *messages.FileRow) verdict {
	date := dates.Of(row)
	switch {
	// The flag of Matches allows weak tags. Only If-None-Match accepts them.
	case c.match.Given && !c.match.Matches(row, false):
		return failed
	case !c.match.Given && !c.unmodified.IsZero() && !date.UnchangedSince(c.unmodified):
		return failed
	case c.noneMatch.Given && c.noneMatch.Matches(row, true):
		return notModified
	case !c.noneMatch.Given && !c.modified.IsZero() && date.UnchangedSince(c.modified):
		return notModified
	}
	return proceed
}

// rangeHolds reports whether a Range may be honoured: If-Range is absent or
// names exactly this version.
func (c *readConditions) rangeHolds(row *messages.FileRow) bool {
	switch {
	case c.ifRange.Given:
		return c.ifRange.Matches(row, false)
	case !c.ifRangeDate.IsZero():
		return dates.Of(row).Matches(c.ifRangeDate)
	}
	return true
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
