package httpapi

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttputil"

	"tiercel/httpapi/hub"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/request"
	"tiercel/internal/env"
)

// hubSamples has a path for each class of the hub's routes.
var hubSamples = []string{
	"GET /hub/api/whoami-v2", "GET /hub/api/models", "POST /hub/api/models/m/preupload/main",
	"PUT /hub/api/models/m/lfs-upload/x/1", "POST /hub/api/models/m/commit/main", "PATCH /hub/unknown",
	"GET /hub/api/models/m", "PUT /hub/api/models/m/settings",
}

// withEveryRoute replaces the handlers of all routes by serve, and passes a request for each route to try.
func withEveryRoute(t *testing.T, cfg Config, serve func(*request.Call) error, try func(w *world, raw string)) {
	w := inMemory(t, cfg)
	var lines []string
	for _, rt := range w.server.routes {
		lines = append(lines, rt.Method+" "+regexp.MustCompile(`\{.*?\}`).ReplaceAllString(rt.Pattern, "x"))
		if rt.Needs.Shared { // a node without authentication does not seal its links
			link := []byte(`{"t":"default","p":"/x","e":99999999999999}`)
			lines[len(lines)-1] += "?Signature=" + base64.RawURLEncoding.EncodeToString(link)
		}
	}
	var classes []hub.Class
	for _, line := range hubSamples {
		method, path, _ := strings.Cut(line, " ")
		lines, classes = append(lines, line), append(classes, hub.ClassOf([]byte(method), []byte(path)))
	}
	require.ElementsMatch(t, hub.Classes, classes, "add a path to hubSamples")
	replace := func(rt *request.Route) {
		rt.Serve = func(c *request.Call) error { return errors.Join(c.DecideEach(), serve(c)) }
	}
	for _, rt := range w.server.routes {
		replace(rt)
	}
	for _, rt := range w.server.hubRoutes {
		replace(rt)
	}
	lines = append(lines, "GET /v2/", "GET /v2/token", "GET /v2/m/manifests/v1", "PUT /v2/m/manifests/v1")
	for _, routes := range w.server.registryRoutes {
		for class := range routes {
			replace(&routes[class])
		}
	}
	for _, line := range lines {
		t.Run(line, func(t *testing.T) {
			w.t = t
			try(w, line+" HTTP/1.1\r\nHost: localhost\r\n\r\n")
			require.Eventually(t, func() bool {
				return w.server.env.InFlight.Load() == 0 && w.server.env.Batches.Held.Load() == 0
			}, longEnough, time.Millisecond, "the request holds its slot or its memory")
		})
	}
}

func TestEveryRoute_ItsResponseNeedsMemory(t *testing.T) {
	large := bytes.Repeat([]byte("x"), 200<<10)
	for name, serve := range map[string]func(*request.Call) error{
		"written": func(c *request.Call) error { _, err := c.HTTP.Write(large); return err },
		"raw":     func(c *request.Call) error { c.HTTP.Response.SetBodyRaw(large); return nil },
		"value":   func(c *request.Call) error { return c.AnswerValue(string(large)) },
	} {
		t.Run(name, func(t *testing.T) {
			withEveryRoute(t, Config{BatchMemory: 128 << 10}, serve, func(w *world, raw string) {
				r := w.raw(raw)
				assert.Contains(w.t, []int{413, 503}, r.status)
				assert.Less(w.t, len(r.body), 1000)
				if r.status == 503 { // it must not tell the client that nothing has changed
					assert.NotRegexp(w.t, "^(GET|HEAD)", raw)
					wantError(w.t, r, 503, "outcome_unknown")
				}
			})
			withEveryRoute(t, Config{}, serve, func(w *world, raw string) {
				r := w.raw(raw)
				assert.Equal(w.t, 200, r.status)
				assert.GreaterOrEqual(w.t, r.length, int64(len(large)))
			})
		})
	}
}

func TestResponses_ConstantsAndOperatorsDoNotDependOnTheMemoryOfTenants(t *testing.T) {
	small := inMemory(t, Config{BatchMemory: 64 << 10})
	for _, path := range []string{"/", "/openapi.json"} {
		r := small.do("GET", "http://localhost"+path, nil)
		assert.Equal(t, 200, r.status, path)
		assert.Greater(t, len(r.body), 64<<10, path)
	}

	w := inMemory(t, Config{BatchMemory: 16 << 20})
	for _, rt := range w.server.routes {
		rt.Serve = func(c *request.Call) error {
			return errors.Join(c.DecideEach(), c.AnswerValue(strings.Repeat("x", 1<<20)))
		}
	}
	all := request.Share{Of: w.server.env.Batches, Owner: "acme"}
	require.NoError(t, all.Take(14<<20))
	wantError(t, w.do("GET", fileURL, nil), 429, "overloaded")
	assert.Equal(t, 200, w.do("GET", "http://localhost/metrics", nil).status)
}

func TestResponses_AnIdleConnectionKeepsNoLargeBuffer(t *testing.T) {
	w, ln := inMemory(t, Config{}), fasthttputil.NewInmemoryListener()
	w.dial = func() (net.Conn, error) { return ln.Dial() }
	var kept atomic.Int64
	go w.server.ServeProtocol(ln, "other", otherProtocol(func(ctx *fasthttp.RequestCtx, _ pipeline.Request) {
		kept.Store(int64(cap(ctx.Response.SwapBody(nil))))
		ctx.SetBody(make([]byte, 4<<20))
	}))
	_, br := w.send(strings.Repeat("GET / HTTP/1.1\r\nHost: h\r\n\r\n", 2), false)
	for range 2 {
		require.Len(t, readReply(t, br, "GET").body, 4<<20)
	}
	assert.Less(t, kept.Load(), int64(4<<20))
}

// panickingBody sends some bytes. Then its Read panics, or else its Close does.
type panickingBody struct {
	inRead bool
	sent   bool
	closes *atomic.Int64
}

func (b *panickingBody) Read(p []byte) (int, error) {
	switch {
	case !b.sent:
		b.sent = true
		return copy(p, "part"), nil
	case b.inRead:
		panic("bug")
	}
	return 0, io.ErrClosedPipe
}

func (b *panickingBody) Close() error {
	b.closes.Add(1)
	panic("bug")
}

func TestEveryRoute_APanicFailsOnlyItsRequest(t *testing.T) {
	var streams, closes atomic.Int64
	stream := func(c *request.Call, inRead bool) {
		streams.Add(1)
		c.Stream(&panickingBody{inRead: inRead, closes: &closes}, -1)
	}
	for name, serve := range map[string]func(*request.Call){
		"in the handler":           func(*request.Call) { panic("bug") },
		"in a goroutine":           func(c *request.Call) { c.Env.Config.Env.Go(func() { panic("bug") })() },
		"in parallel calls":        func(c *request.Call) { env.Each(env.Live{}, 2, 2, func(int) { panic("bug") }) },
		"after a stream was set":   func(c *request.Call) { stream(c, true); panic("bug") },
		"in the Read of a stream":  func(c *request.Call) { stream(c, true) },
		"in the Close of a stream": func(c *request.Call) { stream(c, false) },
		"in a written stream": func(c *request.Call) {
			c.StreamWritten(func(w *bufio.Writer) {
				_, _ = w.WriteString("part")
				_ = w.Flush()
				panic("bug")
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			handler := func(c *request.Call) error { serve(c); return nil }
			quiet := env.Guard{Env: env.Live{}, Report: func(*env.Panic) {}}
			withEveryRoute(t, Config{Env: quiet}, handler, func(w *world, raw string) {
				method, _, _ := strings.Cut(raw, " ")
				_, br := w.send(raw, false)
				r, err := nextReply(br, method)
				if err == nil && r.err == nil && method != "HEAD" {
					assert.Equal(w.t, 500, r.status, "the response looks complete")
				}
			})
			assert.Equal(t, streams.Load(), closes.Load(), "each stream is closed once")
		})
	}
}

func TestPanic_AfterTheHandlerFailsOnlyItsRequest(t *testing.T) {
	w := inMemory(t, Config{Audit: func(Action) { panic("bug") }})
	wantError(t, w.do("POST", "http://localhost"+request.BasePath+"/cluster/init", nil), 500, "internal")
	assert.Zero(t, w.server.env.InFlight.Load())
	w.put("/a", []byte("content"))
}
