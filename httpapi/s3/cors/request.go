package cors

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"
	"golang.org/x/net/http/httpguts"

	"tiercel/httpapi/s3/s3err"
)

// maxRequestedHeaders limits the header names in a preflight, each of which is compared with every rule.
const maxRequestedHeaders = 256

const vary = "Origin, Access-Control-Request-Headers, Access-Control-Request-Method"

var (
	errNoRules = forbidden("CORS is not enabled for this bucket.").With("ResourceType", "BUCKET")
	errNoMatch = forbidden("This CORS request is not allowed. This is usually because the evalution of Origin, " +
		"request method / Access-Control-Request-Method or Access-Control-Request-Headers are not whitelisted by the " +
		"resource's CORS spec.")
)

func forbidden(reason string) *s3err.Error {
	return s3err.New(http.StatusForbidden, "AccessForbidden", "CORSResponse: %s", reason).
		With("Method", http.MethodOptions)
}

func badRequest(format string, args ...any) error {
	return s3err.New(http.StatusBadRequest, "BadRequest", format, args...)
}

// Preflight sets the response headers for an OPTIONS request, or returns an error if no rule allows it. A nil Config
// has no rules.
func (c *Config) Preflight(request *fasthttp.RequestHeader, response *fasthttp.ResponseHeader) error {
	origin := string(request.Peek(fasthttp.HeaderOrigin))
	method := string(request.Peek(fasthttp.HeaderAccessControlRequestMethod))
	switch {
	case origin == "":
		return badRequest("Insufficient information. Origin request header needed.")
	case !slices.Contains(methods, method):
		return badRequest("Invalid Access-Control-Request-Method: %s", method)
	}
	headers, err := requestedHeaders(request)
	switch {
	case err != nil:
		return err
	case c == nil:
		return errNoRules
	case !c.allow(origin, method, headers, response):
		return errNoMatch
	}
	return nil
}

// Apply sets the CORS headers of the response to a request other than a preflight, if a rule allows the request. A nil
// Config has no rules.
func (c *Config) Apply(origin, method string, response *fasthttp.ResponseHeader) {
	if c != nil && origin != "" {
		c.allow(origin, method, nil, response)
	}
}

// requestedHeaders returns the names in Access-Control-Request-Headers, in lower case.
func requestedHeaders(request *fasthttp.RequestHeader) (names []string, err error) {
	for _, line := range request.PeekAll(fasthttp.HeaderAccessControlRequestHeaders) {
		if len(line) == 0 {
			continue
		}
		for item := range strings.SplitSeq(string(line), ",") {
			name := strings.TrimSpace(item)
			if !httpguts.ValidHeaderFieldName(name) {
				return nil, badRequest(`Access-Control-Request-Headers "%s" contains invalid character.`, item)
			}
			if names = append(names, strings.ToLower(name)); len(names) > maxRequestedHeaders {
				return nil, badRequest("Access-Control-Request-Headers has more than %d names.", maxRequestedHeaders)
			}
		}
	}
	return names, nil
}

// allow sets the response headers of the first rule that allows a request, and reports whether there is one.
func (c *Config) allow(origin, method string, headers []string, response *fasthttp.ResponseHeader) bool {
	for i := range c.rules {
		r := &c.rules[i]
		match := slices.IndexFunc(r.Origins, func(pattern string) bool { return matches(pattern, origin) })
		if match < 0 || !slices.Contains(r.Methods, method) || !r.allowsHeaders(headers) {
			continue
		}
		// A rule for every origin answers with "*" and allows no credentials. Browsers reject that combination anyway.
		anyOrigin := r.Origins[match] == "*"
		if anyOrigin {
			origin = "*"
		}
		response.Set(fasthttp.HeaderAccessControlAllowOrigin, origin)
		response.Set(fasthttp.HeaderAccessControlAllowCredentials, strconv.FormatBool(!anyOrigin))
		response.Set(fasthttp.HeaderAccessControlAllowMethods, strings.Join(r.Methods, ", "))
		response.Set(fasthttp.HeaderAccessControlExposeHeaders, r.exposedHeaders())
		response.Set(fasthttp.HeaderVary, vary)
		if len(headers) > 0 {
			response.Set(fasthttp.HeaderAccessControlAllowHeaders, strings.Join(headers, ", "))
		}
		if r.MaxAgeSeconds != nil {
			response.Set(fasthttp.HeaderAccessControlMaxAge, strconv.Itoa(int(*r.MaxAgeSeconds)))
		}
		return true
	}
	return false
}

func (r *rule) allowsHeaders(names []string) bool {
	if len(names) == 0 {
		return true
	}
	rest := slices.Clone(names)
	for _, pattern := range r.Headers {
		pattern = strings.ToLower(pattern)
		rest = slices.DeleteFunc(rest, func(name string) bool { return matches(pattern, name) })
	}
	return len(rest) == 0
}

// exposedHeaders always includes ETag, which a page needs to complete a multipart upload.
func (r *rule) exposedHeaders() string {
	names := r.Exposed
	if !slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, "ETag") }) {
		// Clip forces a copy, because concurrent requests share the rule.
		names = append(slices.Clip(names), "ETag")
	}
	return strings.Join(names, ", ")
}

// matches reports whether text matches a pattern in which * stands for any characters.
func matches(pattern, text string) bool {
	prefix, pattern, starred := strings.Cut(pattern, "*")
	if !starred {
		return prefix == text
	}
	text, found := strings.CutPrefix(text, prefix)
	for found {
		segment, rest, more := strings.Cut(pattern, "*")
		if !more {
			return strings.HasSuffix(text, segment)
		}
		_, text, found = strings.Cut(text, segment)
		pattern = rest
	}
	return false
}
