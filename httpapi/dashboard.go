package httpapi

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"strings"
	"sync"

	"github.com/valyala/fasthttp"

	"tiercel/httpapi/files"
	"tiercel/httpapi/request"
)

// The parts of the dashboard. "make dashboard" builds the files in dashboard/dist from dashboard/src.
var (
	//go:embed dashboard/index.html
	dashboardFrame string
	//go:embed dashboard/dist/app.js
	dashboardScript string
	//go:embed dashboard/dist/app.css
	dashboardStyle string
)

// page is an HTML document with its Content-Security-Policy.
type page struct {
	plain, gzipped []byte
	policy         string
}

// dashboardPage is one document with its script and style. The policy names both by their hashes. It must never allow
// scripts from 'self', because stored files have the same origin.
var dashboardPage = sync.OnceValue(func() page {
	html := []byte(strings.NewReplacer(
		"<!-- style -->", "<style>"+dashboardStyle+"</style>",
		"<!-- script -->", `<script type="module">`+dashboardScript+"</script>",
	).Replace(dashboardFrame))
	return page{plain: html, gzipped: fasthttp.AppendGzipBytes(nil, html), policy: strings.Join([]string{
		"default-src 'none'", "script-src " + sourceHash(dashboardScript), "style-src " + sourceHash(dashboardStyle),
		"connect-src 'self'", "img-src data:", "worker-src blob:",
		"form-action 'self'", "frame-src 'self'", // for POST /download
		"frame-ancestors 'none'", "base-uri 'none'", "require-trusted-types-for 'script'", "trusted-types preview",
	}, "; ")}
})

func sourceHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}

// serveDashboard answers GET /.
func serveDashboard(c *request.Call) error {
	p, h := dashboardPage(), &c.HTTP.Response.Header
	h.SetContentType("text/html; charset=utf-8")
	h.SetCanonical(files.HeaderNoSniff, files.ValueNoSniff)
	h.SetBytesK(files.HeaderPolicy, p.policy)
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-cache")
	h.Set("Vary", "Accept-Encoding")
	body := p.plain
	if c.HTTP.Request.Header.HasAcceptEncoding("gzip") {
		h.SetContentEncoding("gzip")
		body = p.gzipped
	}
	c.HTTP.Response.SetBodyRaw(body)
	return nil
}
