package httpapi

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/pipeline"
	"tiercel/httpapi/request"
	"tiercel/internal/data/barrier"
	"tiercel/messages"
)

// recordFound records a lookup that has found a file, as the edge does.
func recordFound(ctx context.Context, tier model.Tier) {
	row := &messages.FileRow{Tier: uint32(tier), Version: 5}
	barrier.Record(ctx, &messages.Stat{Tenant: model.DefaultTenant}, &messages.StatReply{Row: row})
}

// findingGateway finds each file in the tier that a request asks for. With err, the request then fails.
type findingGateway struct {
	*fakeGateway
	err error
}

func (g findingGateway) Retier(ctx context.Context, req *model.RetierRequest) (*model.RetierResult, error) {
	recordFound(ctx, req.Tier)
	return &model.RetierResult{}, g.err
}

func TestBarrier_ARESTWriteThatOnlyFindsATier1FileWaitsForTheStandby(t *testing.T) {
	for name, c := range map[string]struct {
		tier        string
		err         error
		standbyDown bool
		status      int
	}{
		"the standby is up":      {"1", nil, false, 200},
		"the standby is down":    {"1", nil, true, 503},
		"the file is in tier 2":  {"2", nil, true, 200},
		"the request has failed": {"1", model.Errorf(model.CodeConflict, "retier", "it is locked"), true, 409},
	} {
		w := inMemory(t, Config{})
		w.gw.standbyDown, w.server.env.Gateway = c.standbyDown, findingGateway{w.gw, c.err}
		body := strings.NewReader(`{"path":"/a","tier":` + c.tier + `}`)
		r := w.do("POST", "http://tiercel"+request.BasePath+"/retier", body)
		assert.Equal(t, c.status, r.status, "%s: %s", name, r.body)
	}
}

// S3 is such a protocol. It writes its own response, also for an error.
func TestBarrier_AWriteOfAnotherProtocolThatOnlyFindsATier1FileWaitsForTheStandby(t *testing.T) {
	w := inMemory(t, Config{})
	w.gw.standbyDown = true
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	w.dial = func() (net.Conn, error) { return net.Dial("tcp", ln.Addr().String()) }
	go w.server.ServeProtocol(ln, "other", otherProtocol(func(ctx *fasthttp.RequestCtx, r pipeline.Request) {
		if !ctx.QueryArgs().Has("missing") {
			recordFound(r.Context(), model.TierCritical)
		}
		recordFound(r.Context(), model.TierImportant)
		ctx.Response.Header.Set("ETag", "done")
		if ctx.QueryArgs().Has("refuse") {
			ctx.SetStatusCode(412)
		}
	}))
	for range 10 { // calls are pooled
		for _, c := range []struct {
			line   string
			status int
		}{{"POST /a", 503}, {"POST /a?missing", 200}, {"GET /a", 200}, {"POST /a?refuse", 412}} {
			r := w.raw(c.line + " HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n")
			require.Equal(t, c.status, r.status, c.line)
			require.Equal(t, c.status == 503, r.header.Get("ETag") == "", "%s: whether the response is dropped", c.line)
		}
	}
}
