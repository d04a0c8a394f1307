package httpapi

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
)

// Refusal writes an error in the form of another protocol.
type Refusal func(*fasthttp.Response, error)

// ServeProtocol accepts connections on ln for another protocol, as Serve does for ours, with the same limits on
// connections, requests and slow clients, and with the same TLS. handler answers every request; name is its route in
// the metrics. refusal answers requests that are malformed or beyond a limit.
func (s *Server) ServeProtocol(ln net.Listener, name string, handler fasthttp.RequestHandler, refusal Refusal) error {
	own := newListener(ln, &s.cfg, s.met, func() []byte {
		var response fasthttp.Response
		refusal(&response,
			model.Errorf(model.CodeOverloaded, "accept", "too many connections are open; try again later"))
		response.SetConnectionClose()
		return []byte(response.String())
	})
	metrics := s.met.forProtocol(name)
	front := net.Listener(own)
	if s.cfg.TLS != nil {
		front = &secretListener{own, s}
	}
	server := &fasthttp.Server{
		Name: s.http.Name, Handler: s.traced(name, s.wrapProtocol(metrics, handler, refusal)),
		HeaderReceived: s.headerReceived, Logger: s.http.Logger,
		StreamRequestBody: true, MaxRequestBodySize: math.MaxInt, DisablePreParseMultipartForm: true,
		ReadBufferSize: s.http.ReadBufferSize, WriteBufferSize: s.http.WriteBufferSize, ReadTimeout: s.http.ReadTimeout,
		IdleTimeout:        s.http.IdleTimeout,
		MaxRequestsPerConn: s.http.MaxRequestsPerConn, Concurrency: s.http.Concurrency, NoDefaultContentType: true,
		CloseOnShutdown: true, SecureErrorLogMessage: true,
		ErrorHandler: func(ctx *fasthttp.RequestCtx, err error) {
			if e := unreadable(ctx, err); e != nil {
				refusal(&ctx.Response, e)
				metrics[0].observeProtocol(ctx, 0) // its method is not known
			}
		},
	}
	s.mu.Lock()
	if s.stopped {
		s.mu.Unlock()
		return errors.Join(fmt.Errorf("serve %s: the server is already shut down", name), ln.Close())
	}
	s.listeners, s.others = append(s.listeners, own), append(s.others, server)
	s.mu.Unlock()
	if err := server.Serve(front); err != nil {
		return fmt.Errorf("serve %s on %s: %w", name, ln.Addr(), err)
	}
	return nil
}

// framingUnknown disables the check for excessive framing. Only the other protocol's handler could tell framing from
// content.
const framingUnknown = 1 << 50

// wrapProtocol wraps another protocol's handler with this server's metrics, request limit and body timeouts.
func (s *Server) wrapProtocol(
	metrics *protocolMetrics, handler fasthttp.RequestHandler, refusal Refusal,
) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		start := time.Now()
		defer s.closeIfStopping(ctx)
		defer func() { metrics[methodIndex(ctx)].observeProtocol(ctx, time.Since(start)) }()
		counter := s.traffic.ofS3(ctx)
		defer func() { counter.answered(ctx.Response.StatusCode(), start) }()
		if c := connOf(ctx.Conn()); c != nil {
			c.meter.begin(counter)
			announced := ctx.Request.Header.ContentLength() // -1: chunked
			c.beginResponse()
			c.beginBody()
			c.taken = framingUnknown
			defer func() {
				c.endBody()
				// An error must arrive although the client may still be sending its body.
				unread := ctx.Response.StatusCode() >= fasthttp.StatusBadRequest && (announced > 0 || announced == -1)
				c.linger.Store(unread)
				if unread && announced == -1 {
					ctx.SetConnectionClose()
				}
			}()
		}
		defer s.inFlight.Add(-1)
		if s.inFlight.Add(1) > int64(s.cfg.MaxRequests) {
			refusal(&ctx.Response,
				model.Errorf(model.CodeOverloaded, "admit request", "too many requests are under way"))
			ctx.SetConnectionClose()
			return
		}
		if err := s.checkOrigin(ctx, localPage); err != nil {
			s.CountRefusal(model.CodePermissionDenied)
			refusal(&ctx.Response, err)
			ctx.SetConnectionClose()
			return
		}
		handler(ctx)
	}
}

// CountRefusal counts a request of another protocol that was refused as unauthenticated or permission_denied.
func (s *Server) CountRefusal(reason model.Code) {
	s.met.refusedRequests.WithLabelValues(string(reason)).Inc()
}

// knownMethods bounds the label method. The first stands for all that are not listed.
var knownMethods = [...]string{"any", "GET", "PUT", "HEAD", "POST", "DELETE"}

// protocolMetrics are the metrics of another protocol, by method.
type protocolMetrics [len(knownMethods)]*routeMetrics

func (m *httpMetrics) forProtocol(name string) *protocolMetrics {
	var b protocolMetrics
	for i, method := range knownMethods {
		b[i] = m.route(name, method)
	}
	return &b
}

func methodIndex(ctx *fasthttp.RequestCtx) int {
	return max(0, slices.Index(knownMethods[:], string(ctx.Method())))
}

// observeProtocol counts one answered request, and the code of its error if that is XML as in S3.
func (r *routeMetrics) observeProtocol(ctx *fasthttp.RequestCtx, took time.Duration) {
	r.observe(ctx.Response.StatusCode(), took)
	if ctx.Response.StatusCode() < fasthttp.StatusBadRequest || ctx.Response.IsBodyStream() {
		return
	}
	_, rest, _ := bytes.Cut(ctx.Response.Body(), []byte("<Code>"))
	if code, _, ok := bytes.Cut(rest, []byte("</Code>")); ok {
		r.countError(string(code))
	}
}
