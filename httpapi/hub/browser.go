package hub

import (
	"bytes"
	"net/url"
	"regexp"
	"strings"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/request"
)

// pagePath matches the web pages of the public hub, whose URLs clients print. The groups are the kind, the repository,
// the view, the revision and the path.
var pagePath = regexp.MustCompile(`^` + Prefix + `/(?:(datasets/)|models/)?(?:_/)?([^/]+(?:/[^/]+)?)` +
	`(?:/(commits?|tree|blob)/([^/]+)(?:/(.*))?)?/?$`)

// WantsPage reports whether a browser asks for the page of a repository.
func WantsPage(ctx *fasthttp.RequestCtx) bool {
	return ctx.IsGet() && bytes.HasPrefix(ctx.Request.Header.Peek("Accept"), []byte("text/html")) &&
		pageOf(string(ctx.URI().PathOriginal())) != ""
}

// Redirect sends a browser to the dashboard. It needs no token, because the response depends only on the URL.
func Redirect(c *request.Call) error {
	h := &c.HTTP.Response.Header
	h.Set("Location", pageOf(string(c.Path)))
	h.Set("Cache-Control", "no-store")
	h.SetStatusCode(fasthttp.StatusFound)
	return nil
}

// pageOf returns the dashboard's URL for the path of a page, or "". It is relative, because a proxy may add a prefix.
func pageOf(raw string) string {
	// An escaped byte takes three.
	if len(raw) > 3*model.MaxPathBytes {
		return ""
	}
	m := pagePath.FindStringSubmatch(raw)
	// NAME/resolve/tree/… also matches the pattern, but is a download from a revision named "tree".
	if m == nil || strings.HasPrefix(raw, Prefix+"/api/") || (m[3] != "" && strings.HasSuffix(m[2], "/resolve")) {
		return ""
	}
	repo := strings.TrimPrefix(m[2], noOrganization+"/")
	path := m[5]
	pathKey := "folder"
	if m[3] == "blob" {
		pathKey = "file"
	}
	query := url.Values{}
	for key, escaped := range map[string]string{"kind": m[1], "repo": repo, "revision": m[4], pathKey: path} {
		if value, _ := url.PathUnescape(strings.TrimSuffix(escaped, "/")); value != "" {
			query.Set(key, value)
		}
	}
	return strings.Repeat("../", strings.Count(raw, "/")-1) + "#/models?" + query.Encode()
}
