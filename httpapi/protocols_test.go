package httpapi

import (
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/fixtures"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/render"
)

// besideTCP serves another protocol, which reads the body of /read and refuses everything else.
// Its errors are their codes.
func besideTCP(t *testing.T, cfg Config) *world {
	w := inMemory(t, cfg)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	w.dial = func() (net.Conn, error) { return net.Dial("tcp", ln.Addr().String()) }
	go w.server.ServeProtocol(ln, "other", otherProtocol(func(ctx *fasthttp.RequestCtx, r pipeline.Request) {
		if string(ctx.Path()) != "/read" {
			ctx.Error("refused", 403)
		} else if _, err := io.Copy(io.Discard, r.Body()); err != nil {
			ctx.Error(string(model.CodeOf(err)), 400)
		}
	}))
	return w
}

// otherProtocol is a protocol whose errors are their codes.
type otherProtocol func(*fasthttp.RequestCtx, pipeline.Request)

func (p otherProtocol) Serve(ctx *fasthttp.RequestCtx, r pipeline.Request) { p(ctx, r) }

func (otherProtocol) Expect(ctx *fasthttp.RequestCtx, _ pipeline.Request) bool {
	if string(ctx.Path()) != "/read" {
		ctx.Error("not expected", 403)
	}
	return string(ctx.Path()) == "/read"
}

func (otherProtocol) Reject(response *fasthttp.Response, _ string, err error) {
	response.SetStatusCode(render.Statuses[model.CodeOf(err)].Code)
	response.SetBodyString(string(model.CodeOf(err)))
}

func TestBeside_ChecksFramingAndExpectations(t *testing.T) {
	w := besideTCP(t, Config{})
	for request, want := range map[string]string{
		"PUT //a//b HTTP/1.1\r\nHost: h\r\nContent-Type: a\r\nContent-Type: a\r\n\r\n":   "refused",
		"PUT /read HTTP/1.1\r\nHost: h\r\nA: b\r\n c\r\n\r\n":                            "invalid_argument",
		"PUT / HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n": "not expected",
		"PUT /read HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n":       "invalid_argument",
	} {
		assert.Equal(t, want, string(w.raw(request).body), request)
	}
}

var halfABody = "PUT /read HTTP/1.1\r\nHost: h\r\nContent-Length: 100000\r\n\r\n" + strings.Repeat("a", 50_000)

func TestBeside_CutsOffSlowClients(t *testing.T) {
	const short = 50 * time.Millisecond
	for request, cfg := range map[string]Config{
		"GET / HTTP/1.1\r\nHo":              {HeaderTimeout: short},
		"GET / HTTP/1.1\r\nHost: h\r\n\r\n": {IdleTimeout: short},
		halfABody:                           {CrowdedStallTimeout: short, Crowded: func() bool { return true }},
	} {
		c, br := besideTCP(t, cfg).send(request, false)
		require.NoError(t, c.SetReadDeadline(time.Now().Add(longEnough)))
		_, err := io.ReadAll(br)
		assert.NotErrorIs(t, err, os.ErrDeadlineExceeded, parse.Clip(request))
	}
}

func TestBeside_RefusesWhatIsBeyondItsLimits(t *testing.T) {
	for _, cfg := range []Config{{MaxConnections: 1}, {MaxRequests: 1}} {
		w, _ := signedProtocol(t, cfg, nil)
		w.stall(withToken("PUT", "/signed", ""))
		require.Eventually(t, w.server.env.Gate.Crowded, longEnough, time.Millisecond)
		assert.Equal(t, "overloaded", string(w.raw("GET /signed HTTP/1.1\r\nHost: h\r\n\r\n").body))
	}
}

func TestBeside_ErrorsArriveAndAreCounted(t *testing.T) {
	w := besideTCP(t, Config{})
	const start = "PUT / HTTP/1.1\r\nHost: h\r\n"
	for want, request := range map[string]string{
		"too_large":        start + "A: " + strings.Repeat("a", 30_000) + "\r\n\r\n",
		"invalid_argument": start + "Content-Length: -5\r\n\r\n",
		"refused":          start + "Content-Length: 32000000\r\n\r\n" + strings.Repeat("a", 32_000_000),
	} {
		assert.Equal(t, want, string(w.raw(request).body))
	}
	assert.Equal(t, 1.0, fixtures.ValueOf(w.server.env.Meters.Requests.WithLabelValues("other", "PUT", "4xx")))
	assert.Equal(t, 2.0, fixtures.ValueOf(w.server.env.Meters.Requests.WithLabelValues("other", "any", "4xx")))
}
