package httpapi

import (
	"context"

	"github.com/valyala/fasthttp"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"tiercel/internal/traces"
)

// traced gives the sampled requests of a route a span. While tracing is off it returns handler itself.
func (s *Server) traced(route string, handler fasthttp.RequestHandler) fasthttp.RequestHandler {
	if s.cfg.Tracer == nil {
		return handler
	}
	return func(ctx *fasthttp.RequestCtx) {
		caller := context.Background()
		if parent := ctx.Request.Header.Peek("Traceparent"); parent != nil {
			caller = propagation.TraceContext{}.Extract(caller, propagation.MapCarrier{"traceparent": string(parent)})
		}
		method := knownMethods[methodIndex(ctx)]
		_, span := s.cfg.Tracer.Start(caller, method+" "+route, trace.WithSpanKind(trace.SpanKindServer))
		if !span.IsRecording() {
			handler(ctx)
			return
		}
		ctx.SetUserValue(traces.Key{}, requestSpan{span})
		handler(ctx)
		status := ctx.Response.StatusCode()
		span.SetAttributes(attribute.String("http.request.method", method), attribute.String("http.route", route),
			attribute.Int("http.response.status_code", status))
		if id := ctx.Response.Header.PeekBytes(headerRequestID); id != nil {
			span.SetAttributes(attribute.String("tiercel.request_id", withoutSecrets(id)))
		}
		if status >= fasthttp.StatusInternalServerError {
			span.SetStatus(codes.Error, "")
		}
	}
}

// requestSpan ends when fasthttp closes the values of a request: after the answer was sent, even a streamed one.
type requestSpan struct{ trace.Span }

// Close implements io.Closer.
func (r requestSpan) Close() error {
	r.End()
	return nil
}

// base returns the context from which the request's calls of the gateway derive. It may outlive the call, and ends at
// a revocation or when the connection is closed.
func (c *call) base() context.Context {
	if c.conn == nil {
		return c.withSpan(c.s.base)
	}
	return c.withSpan(c.session.Context(c.s.base))
}

// withSpan adds the request's span to ctx, if it has one.
func (c *call) withSpan(ctx context.Context) context.Context {
	if span := c.ctx.UserValue(traces.Key{}); span != nil {
		return context.WithValue(ctx, traces.Key{}, span)
	}
	return ctx
}
