package httpapi

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/valyala/fasthttp"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

func TestTraces_CostNoAllocationWhileOff(t *testing.T) {
	c := &call{s: newEnv(t.Context(), Config{}, nil), ctx: &fasthttp.RequestCtx{}}
	c.ctx.Request.Header.Set("Traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
	handler := c.s.traced("s3", func(*fasthttp.RequestCtx) { c.base() })
	assert.Zero(t, testing.AllocsPerRun(100, func() { handler(c.ctx) }))
}

func TestTraces_ProbesHaveNone(t *testing.T) {
	r := tracetest.NewSpanRecorder()
	w := inMemory(t, Config{Tracer: sdk.NewTracerProvider(sdk.WithSpanProcessor(r)).Tracer("test")})
	w.do("GET", "http://tiercel/healthz", nil)
	assert.Empty(t, r.Started())
	w.get("/gone")
	assert.Len(t, r.Started(), 1)
}
