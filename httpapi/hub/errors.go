package hub

import (
	"bytes"
	"errors"
	"strconv"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
)

// The values of X-Error-Code, by which a client chooses its exception.
const (
	repoNotFound     = "RepoNotFound"
	revisionNotFound = "RevisionNotFound"
	entryNotFound    = "EntryNotFound"
)

// detailURL is the detail of an error with the URL of a repository that exists already.
const detailURL = "repository_url"

// notFound sets X-Error-Code, and returns the error.
func notFound(c *request.Call, code, format string, args ...any) *model.Error {
	c.HTTP.Response.Header.Set("X-Error-Code", code)
	return model.Errorf(model.CodeNotFound, "read hub", format, args...)
}

// AppendError is the request.Route.AppendError of the endpoint. The message is also in a header, for HEAD.
func AppendError(c *request.Call, dst []byte, e *model.Error) []byte {
	message := e.Message
	if e.Code == model.CodeUnauthenticated {
		message += "; for Hugging Face libraries, set HF_TOKEN to a Tiercel token"
	}
	message = headerText(message)
	c.HTTP.Response.Header.Set("X-Error-Message", message)
	if bytes.Contains(c.Path, []byte("/xet/")) { // hf_xet shows only the status line
		c.HTTP.Response.Header.SetStatusMessage([]byte(message))
	}
	dst = render.AppendJSONString(append(dst, `{"error":`...), message)
	if url := e.Details[detailURL]; url != "" {
		dst = render.AppendJSONString(append(dst, `,"url":`...), url)
	}
	return append(dst, "}\n"...)
}

// nameUnpublished adds the plain file that blocks a commit to its error, if the caller may read the whole repository.
func (c call) nameUnpublished(err error) error {
	var e *model.Error
	if model.ReasonOf(err) != model.ReasonUnpublishedFiles || !errors.As(err, &e) ||
		!c.May(access.CopyFrom, access.Tree, c.directory()) || !c.May(access.List, access.Tree, c.directory()) {
		return err
	}
	return model.Errorf(e.Code, "commit", "%q was written outside a release: %s",
		c.directory()+e.Details["path"], e.Message)
}

// headerText escapes all but printable ASCII.
func headerText(text string) string {
	quoted := strconv.QuoteToASCII(text)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}

// isGone reports whether an error means that a release does not exist.
func isGone(err error) bool { return model.ReasonOf(err) == model.ReasonNoRelease }
