package httpapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"strconv"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/connection"
	"tiercel/httpapi/meters"
	"tiercel/httpapi/registry"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/internal/env"
	"tiercel/messages"
)

// Server answers HTTP for one node. Make one with New.
type Server struct {
	// Windows limits the receive windows of uploads. It may be nil. Set it before Serve.
	Windows *connection.Windows

	pacer connection.Pacer
	env   *request.Env
	http  *fasthttp.Server

	allMetrics *prometheus.Registry // Config.Registry and the tenants

	routes         []*request.Route
	hubRoutes      map[hubRouteKey]*request.Route
	registryRoutes map[string]*[registry.Classes]request.Route // by method
	malformed      *meters.Route                               // requests that never reached a route

	cancel context.CancelFunc // ends the context of every request

	mu        sync.Mutex
	listeners []*connection.Listener
	servers   []*fasthttp.Server // one for each listener
	stopped   bool
}

// New makes a server in front of gw. It does nothing before Serve.
func New(cfg Config, gw Gateway) *Server {
	base, cancel := context.WithCancel(context.Background())
	s := &Server{env: request.NewEnv(base, cfg, gw), allMetrics: prometheus.NewRegistry(), cancel: cancel}
	s.env.Meters.Gauges(s.env.Config.Registry,
		func() float64 { return float64(s.env.InFlight.Load()) },
		func() float64 { return float64(s.connections()) })
	s.malformed = s.env.Meters.Route("malformed", "any")
	s.pacer.PeerBytes = s.env.Config.PeerBytes
	s.pacer.Waits = s.env.Config.Waits
	s.http = s.newServer(s.buildRouter(), s.expect, s.malformedRequest)
	return s
}

// newServer returns the server of one protocol. All have the same limits.
func (s *Server) newServer(
	handler fasthttp.RequestHandler, expect func(*fasthttp.RequestCtx) int, malformed func(*fasthttp.RequestCtx, error),
) *fasthttp.Server {
	guard := s.env.Guarded
	return &fasthttp.Server{
		Name:           "tiercel",
		HeaderReceived: s.headerReceived,
		Handler:        guard(handler),
		ErrorHandler: func(ctx *fasthttp.RequestCtx, err error) {
			guard(func(ctx *fasthttp.RequestCtx) { malformed(ctx, err) })(ctx)
		},
		ExpectHandler: func(ctx *fasthttp.RequestCtx) int {
			// This status stays if expect panics.
			status := fasthttp.StatusInternalServerError
			guard(func(ctx *fasthttp.RequestCtx) { status = expect(ctx) })(ctx)
			return status
		},
		Logger: serverLog{s.env.Config.Logger},

		// A body goes to the handler as it arrives, up to 8 KiB of it before the
		// handler runs; its size is judged there.
		StreamRequestBody:            true,
		MaxRequestBodySize:           math.MaxInt,
		DisablePreParseMultipartForm: true,

		ReadBufferSize:     s.env.Config.MaxHeaderBytes,
		WriteBufferSize:    8 << 10, // a small file and its header in one write
		ReadTimeout:        s.env.Config.HeaderTimeout,
		IdleTimeout:        s.env.Config.IdleTimeout,
		MaxRequestsPerConn: s.env.Config.MaxRequestsPerConnection,
		Concurrency:        2*s.env.Config.MaxConnections + 16, // our listener refuses first, with an API error

		NoDefaultContentType:  true,
		CloseOnShutdown:       true,
		SecureErrorLogMessage: true,
		LazyRequestTime:       true,
	}
}

// headerReceived gives the first bytes of a body, which are read before the handler runs, the
// same time as the rest of it.
func (s *Server) headerReceived(h *fasthttp.RequestHeader) (c fasthttp.RequestConfig) {
	if h.ContentLength() > 0 {
		c.ReadTimeout = s.env.Config.StallTimeout
	}
	return c
}

// Serve accepts connections on ln until Shutdown, then returns nil. It may be
// called for several listeners; with Config.TLS they speak it.
func (s *Server) Serve(ln net.Listener) error {
	return s.serve("http", connection.NewListener(ln, &s.env.Config, s.env.Meters, s.refusedConnection), s.http)
}

// serve runs the server of a protocol on a listener.
func (s *Server) serve(name string, own *connection.Listener, server *fasthttp.Server) error {
	s.mu.Lock()
	if s.stopped {
		s.mu.Unlock()
		return errors.Join(fmt.Errorf("serve %s: the server is already shut down", name), own.Close())
	}
	s.listeners = append(s.listeners, own)
	s.servers = append(s.servers, server)
	s.mu.Unlock()
	own.Pacer = &s.pacer
	own.Windows = s.Windows
	if err := server.Serve(own.Secured(s.badRequest)); err != nil {
		return fmt.Errorf("serve %s on %s: %w", name, own.Addr(), err)
	}
	return nil
}

// Recheck stops abandoned uploads and requests with invalid credentials, every RecheckInterval until ctx ends. It must
// run while the server does.
func (s *Server) Recheck(ctx context.Context, e env.Env) error {
	for e.Sleep(ctx, s.env.Config.RecheckInterval) {
		s.mu.Lock()
		listeners := s.listeners
		s.mu.Unlock()
		for _, l := range listeners {
			l.Recheck(e.Now())
		}
	}
	return nil
}

// Pace limits the rate of downloads until ctx ends. It must run while the server does.
func (s *Server) Pace(ctx context.Context, e env.Env) error { return s.pacer.Run(ctx, e) }

// Shutdown stops accepting connections, lets requests in flight finish, and closes idle connections. If ctx is done
// first, it aborts the remaining requests and returns the error of ctx.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	s.stopped = true
	listeners := s.listeners
	servers := s.servers
	s.mu.Unlock()
	defer s.cancel()
	s.env.Config.Changes.EndWaits()
	var err error
	for _, l := range listeners {
		err = errors.Join(err, l.Close()) // including one that Serve has not started on yet
		// Close only the connections that have not sent a byte yet.
		l.CloseConns(false)
	}
	for _, server := range servers {
		err = errors.Join(err, server.ShutdownWithContext(ctx))
	}
	// The requests have finished in time. Otherwise they are cancelled below, and their connections are closed.
	if ctx.Err() == nil {
		return err
	}
	s.cancel()
	for _, l := range listeners {
		l.CloseConns(true)
	}
	return fmt.Errorf("shut http down: %w", ctx.Err())
}

func (s *Server) connections() (n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		n += l.Opened.Load()
	}
	return n
}

// expect validates a request of the REST API that waits for 100 Continue.
func (s *Server) expect(ctx *fasthttp.RequestCtx) int {
	return s.env.Expect(ctx, s.routeOf(string(ctx.Method()), ctx.URI().PathOriginal()))
}

// refusedConnection is the whole answer to a connection beyond the limits.
func (s *Server) refusedConnection() []byte {
	e := &model.Error{
		Code: model.CodeOverloaded, Message: "too many connections are open; close some, or try again later",
	}
	return s.wholeAnswer("429 Too Many Requests\r\nRetry-After: "+render.RetryAfterSeconds(e), e)
}

// badRequest is the whole answer to a connection that does not speak our protocol.
func (s *Server) badRequest(e *model.Error) []byte { return s.wholeAnswer("400 Bad Request", e) }

// wholeAnswer returns a complete HTTP error response, for a connection that is refused before any request.
func (s *Server) wholeAnswer(status string, e *model.Error) []byte {
	id := s.env.AppendRequestID(nil)
	body := render.AppendError(nil, e, id)
	out := append([]byte("HTTP/1.1 "), status...)
	out = append(out, "\r\nServer: tiercel\r\nConnection: close\r\nContent-Type: application/json\r\nX-Request-Id: "...)
	out = append(append(out, id...), "\r\nContent-Length: "...)
	out = strconv.AppendInt(out, int64(len(body)), 10)
	return append(append(out, "\r\n\r\n"...), body...)
}

// serverLog logs fasthttp's messages at debug level, since important errors are reported elsewhere. They quote client
// input, so tokens are masked.
type serverLog struct{ to *slog.Logger }

func (l serverLog) Printf(format string, args ...any) {
	l.to.Debug("http server", "detail", request.WithoutSecrets(fmt.Appendf(nil, format, args...)))
}

// malformedRequest answers a request that could not be parsed. The server closes the connection after it.
func (s *Server) malformedRequest(ctx *fasthttp.RequestCtx, err error) {
	e := connection.Unreadable(ctx, err)
	// Unreadable has closed a connection that timed out before its first request. It gets no response.
	if e == nil {
		return
	}
	id := s.env.AppendRequestID(nil)
	ctx.Response.Reset()
	ctx.Response.Header.SetCanonical(render.HeaderRequestID, id)
	render.WriteError(&ctx.Response, e, render.AppendError(nil, e, id))
	s.malformed.CountError(string(e.Code))
	s.malformed.Observe(ctx.Response.StatusCode(), 0)
}

// Metrics returns all that /metrics can show.
func (s *Server) Metrics() prometheus.Collector { return s.allMetrics }

// Use is what requests hold of a server.
type Use struct {
	Connections, Requests, StreamBuffers, Turns, MemoryBytes int64
}

// InUse returns what requests hold at the moment. It is zero without connections.
func (s *Server) InUse() Use {
	return Use{s.connections(), s.env.InFlight.Load(), s.env.Streams.Load(), s.env.TurnsHeld(), s.env.BytesHeld()}
}

// BeginShutdown makes /readyz fail and closes each connection after its next answer, so that clients move to other
// nodes. Requests are served until Shutdown.
func (s *Server) BeginShutdown() { s.env.Stopping.Store(true) }

// TakeTraffic returns the requests about files since the last call, by history.RequestKind.
func (s *Server) TakeTraffic() (out []*messages.RequestCounts) {
	for kind := range s.env.Traffic {
		out = append(out, s.env.Traffic[kind].Take())
	}
	return out
}
