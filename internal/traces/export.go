package traces

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
)

// Key is the context key of a sampled request's trace.Span. OpenTelemetry's own key is private, so it cannot be set on
// a request of fasthttp.
type Key struct{}

// maxQueuedSpans wait for the receiver. Further spans are dropped; no request waits.
const maxQueuedSpans = 8192

// Export returns a provider that posts spans to url by OTLP over HTTP. It follows the sampling decision of a caller,
// and samples a share of the other requests. Shut it down to send what is left.
func Export(url string, share float64, node, version string, log *slog.Logger) (*sdk.TracerProvider, error) {
	var failures atomic.Uint64
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		if n := failures.Add(1); n&(n-1) == 0 { // the first, second, fourth, and so on
			log.Warn("traces could not be sent; check --trace-endpoint", "count", n, "error", err)
		}
	}))
	exporter, err := otlptracehttp.New(context.Background(), otlptracehttp.WithEndpointURL(url))
	if err != nil {
		return nil, fmt.Errorf("export traces to %s: %w", url, err)
	}
	return sdk.NewTracerProvider(
		sdk.WithBatcher(exporter, sdk.WithMaxQueueSize(maxQueuedSpans)),
		sdk.WithSampler(sdk.ParentBased(sdk.TraceIDRatioBased(share))),
		sdk.WithResource(resource.NewSchemaless(
			attribute.String("service.name", "tiercel"),
			attribute.String("service.instance.id", node),
			attribute.String("service.version", version),
		)),
	), nil
}
