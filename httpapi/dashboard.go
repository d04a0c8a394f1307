package httpapi

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"regexp"
	"strings"
	"sync"

	"github.com/valyala/fasthttp"

	"tiercel/httpapi/api"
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
	//go:embed dashboard/dist/licenses.txt
	dashboardLicenses []byte
)

// page is an HTML document with the constant part of its Content-Security-Policy.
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
	gzipped := fasthttp.AppendGzipBytesLevel(nil, html, fasthttp.CompressBestCompression)
	return page{plain: html, gzipped: gzipped, policy: strings.Join([]string{
		"default-src 'none'", "script-src " + sourceHash(dashboardScript), "style-src " + sourceHash(dashboardStyle),
		// Previews of stored files are parsed in a worker. Images must not be blob: URLs (docs/decisions/0029).
		"img-src data:", "worker-src blob:",
		"form-action 'self'", "frame-src 'self'", // for POST /download
		"frame-ancestors 'none'", "base-uri 'none'", "require-trusted-types-for 'script'",
		"trusted-types preview dompurify",
	}, "; ")}
})

func sourceHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}

// policySource matches a URL that cannot add a wildcard, a source or a directive to a policy.
// Token endpoints come from the issuers, so connectPolicy leaves out any other.
var policySource = regexp.MustCompile(`^https?://[\w.:-]+/[\w.~%/@:-]*$`)

// connectPolicy lets the page call the node, and the token endpoints of the issuers.
func connectPolicy(signIn api.SignIn) string {
	sources := []string{"connect-src 'self'"}
	for _, issuer := range signIn.Issuers {
		if source, _, _ := strings.Cut(issuer.TokenEndpoint, "?"); policySource.MatchString(source) {
			sources = append(sources, source)
		}
	}
	return strings.Join(sources, " ")
}

// serveDashboard answers GET /, and GET /?licenses with the licences of the libraries in the page.
func serveDashboard(c *request.Call) error {
	p := dashboardPage()
	h := &c.HTTP.Response.Header
	h.SetCanonical(files.HeaderNoSniff, files.ValueNoSniff)
	if c.HTTP.QueryArgs().Has("licenses") {
		h.SetContentType("text/plain; charset=utf-8")
		c.AnswerConstant(dashboardLicenses)
		return nil
	}
	h.SetContentType("text/html; charset=utf-8")
	var signIn api.SignIn
	if issuers := c.Env.Config.Issuers; issuers != nil {
		signIn = issuers.SignIn()
	}
	h.SetBytesK(files.HeaderPolicy, p.policy+"; "+connectPolicy(signIn))
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-cache")
	h.Set("Vary", "Accept-Encoding")
	body := p.plain
	if c.HTTP.Request.Header.HasAcceptEncoding("gzip") {
		h.SetContentEncoding("gzip")
		body = p.gzipped
	}
	c.AnswerConstant(body)
	return nil
}
