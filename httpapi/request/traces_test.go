package request

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/valyala/fasthttp"

	"tiercel/httpapi/backend"
)

func TestTraces_CostNoAllocationWhileOff(t *testing.T) {
	c := &Call{Env: NewEnv(t.Context(), backend.Config{}, nil), HTTP: &fasthttp.RequestCtx{}}
	c.HTTP.Request.Header.Set("Traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
	handler := c.Env.Traced("s3", func(*fasthttp.RequestCtx) { c.BaseContext() })
	assert.Zero(t, testing.AllocsPerRun(100, func() { handler(c.HTTP) }))
}
