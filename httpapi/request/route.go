package request

import (
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/history"
	"tiercel/cluster/model"
	"tiercel/httpapi/meters"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/pipeline"
)

// knownMethods bounds the label method. The first stands for all that are not listed.
var knownMethods = [...]string{"any", "GET", "PUT", "HEAD", "POST", "DELETE"}

// MethodIndex returns the index of the request's method in knownMethods.
func MethodIndex(ctx *fasthttp.RequestCtx) int {
	return max(0, slices.Index(knownMethods[:], string(ctx.Method())))
}

// BasePath is where the API begins (docs/api.md).
const BasePath = "/api/v1/storage"

// FilesPrefix precedes the path of a file in its URL.
const FilesPrefix = BasePath + "/files/"

// Route is one method of one pattern.
type Route struct {
	Method, Pattern string
	Needs           Need              // what the caller must have
	Audit           string            // the kind of each call's audit record; empty: it has none
	Revokes         bool              // it only removes access, so it needs no allowance of audit records
	Serve           func(*Call) error // answers a request
	Expect          func(*Call) error // validates a request before 100 Continue; may be nil
	Metrics         *meters.Route
	// AppendError appends the body of an error response, and may set headers. nil: the form of the REST API.
	AppendError func(c *Call, dst []byte, e *model.Error) []byte
	// Credentials sets Headers.Authorization and Headers.Tenant from another part of the request. It may be nil.
	Credentials func(*Call) error
	protocol    pipeline.Protocol // nil for the REST API
}

// PlainPattern writes {path:*} as {path}, as metrics and the OpenAPI document do.
func PlainPattern(pattern string) string { return strings.Replace(pattern, ":*", "", 1) }

// Matches reports whether a path, as on the wire, is one of the route's.
func (rt *Route) Matches(path []byte) bool {
	fixed, rest, wild := strings.Cut(rt.Pattern, "{")
	if !wild {
		return string(path) == rt.Pattern
	}
	tail, ok := strings.CutPrefix(string(path), fixed)
	if !ok || strings.HasPrefix(rest, "path:*}") {
		return ok
	}
	// Any other parameter stands for exactly one segment, which a fixed text may follow.
	_, end, _ := strings.Cut(rest, "}")
	segment, ok := strings.CutSuffix(tail, end)
	return ok && segment != "" && !strings.Contains(segment, "/")
}

// NoRoute answers a request for a path that is not served.
func NoRoute(c *Call) error {
	if string(c.Path) == FilesPrefix {
		return ErrNoPath()
	}
	return model.Errorf(model.CodeNotFound, "route request",
		"there is nothing at %q; files are under %s, HF_ENDPOINT must end with /hub, and /openapi.json lists the rest",
		parse.Clip(string(c.Path)), FilesPrefix)
}

// ErrNoPath answers for /files/, which the router knows as neither a file nor
// the listing.
func ErrNoPath() error {
	return parse.BadTarget("the file path is empty; files are at %s{path}, their listing at %s/files", FilesPrefix,
		BasePath)
}

// counterOf returns the traffic counter of a route, or nil if the route is not about files.
func (s *Env) counterOf(rt *Route) *meters.Counter {
	t := &s.Traffic
	if rt.protocol != nil {
		if rt.Method == "GET" || rt.Method == "HEAD" || rt.Method == knownMethods[0] { // the last includes OPTIONS
			return &t[history.S3Reads]
		}
		return &t[history.S3Writes]
	}
	switch rt.Needs {
	case NeedRead, NeedLookup, NeedShare, NeedPublic:
		return &t[history.RESTReads]
	case NeedWrite:
		return &t[history.RESTWrites]
	}
	return nil
}
