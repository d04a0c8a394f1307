package httpapi

import (
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"tiercel/httpapi/api"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/request"
)

func TestDashboard_IsAtMost150KBCompressed(t *testing.T) {
	r := inMemory(t, Config{}).do("GET", "http://tiercel/", nil, "Accept-Encoding: gzip")
	assert.Equal(t, "gzip", r.header.Get("Content-Encoding"))
	assert.LessOrEqual(t, len(r.body), 150_000)
	html, err := fasthttp.AppendGunzipBytes(nil, r.body)
	require.NoError(t, err)
	assert.True(t, strings.Contains(string(html), dashboardScript) && strings.Contains(string(html), dashboardStyle))
}

func TestDashboard_ServesTheLicencesThatItsScriptNames(t *testing.T) {
	require.Contains(t, dashboardScript, "/?licenses")
	assert.Contains(t, string(guarded(t, Config{}).do("GET", "http://tiercel/?licenses", nil).body), "Apache License")
}

func TestDashboard_RunsOnlyItsOwnScript(t *testing.T) {
	policy := inMemory(t, Config{}).do("GET", "http://tiercel/", nil).header.Get("Content-Security-Policy")
	assert.Regexp(t, `^default-src 'none'; script-src 'sha256-\S+'; style-src 'sha256-\S+';`, policy)
	assert.Contains(t, policy, "frame-ancestors 'none'")
}

func TestDashboard_AnIssuerAddsOnlyItsTokenEndpointToThePolicy(t *testing.T) {
	var signIn api.SignIn
	for _, endpoint := range []string{
		"", "https://*/token", "https://id/a *", "https://id/a;script-src-elem", "https://id/a,b",
		"https://id/token?a;b",
	} {
		signIn.Issuers = append(signIn.Issuers, api.SignInIssuer{TokenEndpoint: endpoint})
	}
	assert.Equal(t, "connect-src 'self' https://id/token", connectPolicy(signIn))
}

func TestOrigin_OtherSitesCannotChangeANodeWithoutTokens(t *testing.T) {
	w := inMemory(t, Config{})
	for _, c := range []struct {
		host, origin string
		refused      bool
	}{
		{"127.0.0.1:8880", "http://127.0.0.1:8880", false},
		{"localhost:8880", "http://localhost:8880", false},
		{"[::1]:8880", "http://[::1]:8880", false},
		{"127.0.0.1:8880", "https://evil.example", true},
		{"127.0.0.1:8880", "http://127.0.0.1:9000", true},
		{"127.0.0.1:8880", "null", true},
		{"rebound.example:8880", "http://rebound.example:8880", true},
	} {
		r := w.do("PUT", "http://"+c.host+request.FilesPrefix+"a", strings.NewReader("x"), "Origin: "+c.origin)
		assert.Equal(t, c.refused, r.status == 403, "%s: %d", c.origin, r.status)
	}
	r := guarded(t, Config{}).put("/a", nil, "Origin: https://proxy.example", "Authorization: Bearer acme-rw")
	assert.Equal(t, 201, r.status)
}

func TestOrigin_OtherSitesCannotUseTheWellKnownS3Key(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	nothing := otherProtocol(func(*fasthttp.RequestCtx, pipeline.Request) {})
	go inMemory(t, Config{}).server.ServeProtocol(ln, "s3", nothing)
	for origin, want := range map[string]int{
		"": 200, "http://localhost:3000": 200, "https://evil.example": 403, "http://localhost.evil.example": 403,
	} {
		req, err := http.NewRequest("POST", "http://"+ln.Addr().String()+"/bucket", nil)
		require.NoError(t, err)
		req.Header.Set("Origin", origin)
		req.Close = true
		resp, err := http.DefaultTransport.RoundTrip(req)
		require.NoError(t, err)
		resp.Body.Close()
		assert.Equal(t, want, resp.StatusCode, origin)
	}
}

func TestDownload_TakesTheTokenFromAFormAndSendsAnAttachment(t *testing.T) {
	w := guarded(t, Config{})
	content := pattern(100_000)
	w.put("/dir/ä.html", content, "Authorization: Bearer acme-rw",
		"Content-Type: text/html", "Content-Disposition: inline", "Content-Encoding: gzip")
	download := func(query, form string) reply {
		return w.do("POST", "http://tiercel"+request.BasePath+"/download?path=/dir/%C3%A4.html"+query,
			strings.NewReader(form))
	}
	for _, form := range []string{"token=acme-ro", "token=all-admin&tenant=acme"} {
		r := download("", form)
		assert.Equal(t, content, r.body)
		assert.Equal(t, []string{"attachment; filename*=utf-8''%C3%A4.html"}, r.header.Values("Content-Disposition"))
		assert.Equal(t, "application/octet-stream", r.header.Get("Content-Type"))
		assert.Empty(t, r.header.Get("Content-Encoding"))
	}
	wantError(t, download("", "token=wrong"), 401, "unauthenticated")
	wantError(t, download("&token=acme-ro", ""), 401, "unauthenticated")
	wantError(t, download("", "token=umbrella&tenant=acme"), 404, "not_found")
	wantError(t, download("&receipt", "token=acme-ro"), 400, "invalid_argument")
	wantError(t, download("", "token="+strings.Repeat("a", request.MaxFormBytes)), 400, "invalid_argument")
	assert.NotContains(t, string(download("", "acme-ro").body), "acme-ro")
}
