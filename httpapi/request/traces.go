package request

import (
	"context"

	"github.com/valyala/fasthttp"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"tiercel/httpapi/render"
	"tiercel/internal/env"
	"tiercel/internal/traces"
)

// Traced gives the sampled requests of a route a span. While tracing is off it returns handler itself.
func (s *Env) Traced(route string, handler fasthttp.RequestHandler) fasthttp.RequestHandler {
	if s.Config.Tracer == nil {
		return handler
	}
	return func(ctx *fasthttp.RequestCtx) {
		caller := context.Background()
		if parent := ctx.Request.Header.Peek("Traceparent"); parent != nil {
			caller = propagation.TraceContext{}.Extract(caller, propagation.MapCarrier{"traceparent": string(parent)})
		}
		method := knownMethods[MethodIndex(ctx)]
		_, span := s.Config.Tracer.Start(caller, method+" "+route, trace.WithSpanKind(trace.SpanKindServer))
		if !span.IsRecording() {
			handler(ctx)
			return
		}
		ctx.SetUserValue(traces.Key{}, requestSpan{span})
		handler(ctx)
		status := ctx.Response.StatusCode()
		span.SetAttributes(attribute.String("http.request.method", method), attribute.String("http.route", route),
			attribute.Int("http.response.status_code", status))
		if id := ctx.Response.Header.PeekBytes(render.HeaderRequestID); id != nil {
			span.SetAttributes(attribute.String("tiercel.request_id", WithoutSecrets(id)))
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

// BaseContext returns the context from which the request's calls of the gateway derive. It may outlive the call, and
// ends at a revocation or when the connection is closed.
func (c *Call) BaseContext() context.Context {
	if c.base == nil {
		base := c.Env.Base
		if c.conn != nil {
			base = c.session.Context(base)
		}
		c.base = c.withClient(c.ReadIndex().Attach(base))
	}
	return c.withTracker(c.withAuthor(c.WithSpan(c.withPrincipal(c.base))))
}

// withClient makes the gateway drop the changes of a write request once its client has left.
func (c *Call) withClient(ctx context.Context) context.Context {
	if c.conn == nil || c.HTTP.IsGet() || c.HTTP.IsHead() {
		return ctx
	}
	c.conn.AwaitDelayedClose()
	return env.WithClient(ctx, c.conn)
}

// WithSpan adds the request's span to ctx, if it has one.
func (c *Call) WithSpan(ctx context.Context) context.Context {
	if span := c.HTTP.UserValue(traces.Key{}); span != nil {
		return context.WithValue(ctx, traces.Key{}, span)
	}
	return ctx
}
