package httpapi

import (
	"testing"

	"github.com/stretchr/testify/assert"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

func TestTraces_ProbesHaveNone(t *testing.T) {
	r := tracetest.NewSpanRecorder()
	w := inMemory(t, Config{Tracer: sdk.NewTracerProvider(sdk.WithSpanProcessor(r)).Tracer("test")})
	w.do("GET", "http://tiercel/healthz", nil)
	assert.Empty(t, r.Started())
	w.get("/gone")
	assert.Len(t, r.Started(), 1)
}
