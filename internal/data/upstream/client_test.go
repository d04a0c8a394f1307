package upstream

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

var hubURL = &url.URL{Scheme: "https", Host: "hub.test", Path: "/hub"}

type response struct {
	status       int // 0: the request stalls
	header, body string
	length       int64 // 0: unknown
	stalls       bool  // after the body
}

// script sends its responses in turn, and repeats the last one.
type script struct {
	responses      []response
	requests, open int
}

func scripted(responses ...response) (*script, Client) {
	s := &script{responses: responses}
	return s, New(Config{URL: hubURL, Transport: s})
}

type stalled struct{ context.Context }

func (s stalled) Read([]byte) (int, error) {
	<-s.Done()
	return 0, s.Err()
}

func (s *script) RoundTrip(req *http.Request) (*http.Response, error) {
	r := s.responses[min(s.requests, len(s.responses)-1)]
	s.requests++
	if r.status == 0 {
		<-req.Context().Done()
		return nil, req.Context().Err()
	}
	content := iotest.DataErrReader(strings.NewReader(r.body))
	if r.stalls {
		content = io.MultiReader(content, stalled{req.Context()})
	}
	name, value, _ := strings.Cut(r.header, ": ")
	s.open++
	return &http.Response{
		StatusCode: r.status, Header: http.Header{name: {value}}, ContentLength: cmp.Or(r.length, -1), Request: req,
		Body: struct {
			io.Reader
			io.Closer
		}{content, s},
	}, nil
}

func (s *script) Close() error { s.open--; return nil }

func TestResolve_RetriesOnlyWhatMaySucceedLater(t *testing.T) {
	const pauses, stalls = 3 * firstBackoff, metadataAttempts * stallTimeout
	commit := strings.Repeat("a", 40)
	for _, c := range []struct {
		response
		want  model.Code
		takes time.Duration
	}{
		{response{status: 200, body: `{"sha":"` + commit + `"}`}, "", 0},
		{response{status: 200, body: `{"sha":"b` + commit[1:] + `"}`}, model.CodeCorrupt, 0},
		{response{status: 200, body: strings.Repeat("x", maxResponseBytes), stalls: true}, model.CodeCorrupt, 0},
		{response{status: 404}, model.CodeNotFound, 0},
		{response{status: 401}, model.CodeNotFound, 0},
		{response{status: 401, header: "X-Error-Code: GatedRepo"}, model.CodePermissionDenied, 0},
		{response{status: 502}, model.CodeUnavailable, pauses},
		{response{status: 429, header: "Retry-After: 7"}, model.CodeUnavailable, 14 * time.Second},
		{response{status: 429, header: "Retry-After: 99999"}, model.CodeUnavailable, 2 * maxBackoff},
		{response{}, model.CodeUnavailable, stalls + pauses},
		{response{status: 200, stalls: true}, model.CodeUnavailable, stalls + pauses},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, client := scripted(c.response)
			began := time.Now()
			_, err := client.Resolve(t.Context(), repo, commit)
			assert.Equal(t, c.want, model.CodeOf(err), err)
			assert.Equal(t, c.takes, time.Since(began), err)
			assert.Zero(t, s.open, err)
		})
	}
}

func TestClient_RejectsResponsesThatCannotBecomeARelease(t *testing.T) {
	_, client := scripted(response{status: 200, body: `{"sha":"../v1"}`})
	_, err := client.Resolve(t.Context(), repo, "main")
	assert.Equal(t, model.CodeCorrupt, model.CodeOf(err))
	for listing, want := range map[string]model.Code{
		`[]`: model.CodeNotFound, `{}`: model.CodeCorrupt, `[{"lfs":{"oid":"***"}}]`: model.CodePermissionDenied,
		fmt.Sprintf(`[{"type":"link","path":"a","oid":"%040d"}]`, 0): model.CodeCorrupt,
		fmt.Sprintf(`[{"type":"file","path":"a","oid":"%064d"}]`, 0): model.CodeCorrupt,
		`[{"type":"file","path":"a"}]`:                               model.CodeCorrupt,
	} {
		_, client := scripted(response{status: 200, body: listing})
		_, err := client.Files(t.Context(), repo, "c", 1)
		assert.Equal(t, want, model.CodeOf(err), listing)
	}
}

func TestOpen_ReturnsExactlyTheRestOfTheFile(t *testing.T) {
	const content = "0123456789abcdef"
	part := func(from, to int) response {
		return response{status: 206, header: fmt.Sprintf("Content-Range: bytes %d-", from), body: content[from:to]}
	}
	var trickle []response
	for at := 1; at < len(content); at++ {
		trickle = append(trickle, part(at, at+1))
	}
	for name, c := range map[string]struct {
		responses []response
		want      model.Code
	}{
		"ranges are ignored":    {[]response{{status: 200}, {status: 200, body: content + "excess"}}, ""},
		"a stall":               {[]response{{status: 200, body: content[:4], stalls: true}, part(4, 16)}, ""},
		"a byte per connection": {trickle, ""},
		"no progress":           {[]response{part(1, 1)}, model.CodeUnavailable},
		"another range":         {[]response{part(10, 16)}, model.CodeCorrupt},
		"another size":          {[]response{{status: 200, body: content + "!", length: 17}}, model.CodeCorrupt},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, client := scripted(c.responses...)
			r := client.Open(t.Context(), repo, "c", File{Size: int64(len(content))}, 1)
			got, err := io.ReadAll(r)
			assert.Equal(t, c.want, model.CodeOf(err), name)
			assert.Equal(t, err == nil, string(got) == content[1:], name)
			assert.NoError(t, r.Close())
			assert.Zero(t, s.open, name)
		})
	}
}

func TestGet_ASlowReaderIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := scripted(response{status: 200, body: "ab"})
		resp, err := client.get(t.Context(), hubURL.String(), 0)
		require.NoError(t, err)
		defer resp.Body.Close()
		_, err = resp.Body.Read(make([]byte, 1))
		require.NoError(t, err)
		assert.True(t, client.cfg.Env.Sleep(resp.Request.Context(), 2*stallTimeout))
	})
}

func TestErrors_RevealNeitherASignedURLNorAToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, redirected := scripted(response{status: 302, header: "Location: /o?Signature=secret"}, response{})
		misconfigured := New(Config{URL: hubURL, TokenFile: filepath.Join(t.TempDir(), "secret")})
		for want, client := range map[string]Client{"unreachable": redirected, "--hub-token": misconfigured} {
			_, err := client.get(t.Context(), hubURL.String()+"/f", 0)
			require.ErrorContains(t, err, want)
			assert.NotContains(t, err.Error(), "secret")
		}
	})
}

func TestTransport_KeepsTheTokenBelowTheUpstreamAndKeepsTLS(t *testing.T) {
	transport := newTransport(Config{URL: hubURL, RedirectHosts: []string{"*"}})
	get := func(target string) *http.Request {
		return httptest.NewRequestWithContext(t.Context(), "GET", target, nil)
	}
	for target, want := range map[string]bool{
		"https://hub.test/hub/f": true, "http://hub.test/hub/f": false, "https://hub.test:1/hub/f": false,
		"https://hub.test/hub2/f": false, "https://hub.test/hub/../api": false,
	} {
		assert.Equal(t, want, transport.staysUpstream(get(target)), target)
	}
	_, err := transport.RoundTrip(get("http://127.0.0.1:1/"))
	assert.ErrorContains(t, err, "without TLS")
}

func TestStatusError_BlamesARejectedToken(t *testing.T) {
	req := &http.Request{Header: http.Header{"Authorization": {"Bearer expired"}}}
	err := statusError(&http.Response{StatusCode: http.StatusUnauthorized, Request: req})
	assert.Equal(t, model.CodePermissionDenied, model.CodeOf(err))
}
