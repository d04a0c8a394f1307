package httpapi

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/admission"
	"tiercel/internal/credit"
)

// Server answers HTTP for one node. Make one with New.
type Server struct {
	cfg  Config
	gw   Gateway
	met  *httpMetrics
	http *fasthttp.Server

	allMetrics *prometheus.Registry // Config.Registry and the tenants

	routes    []*route
	malformed *routeMetrics // requests that never reached a route

	gets, smallPuts sharedTimeout

	base     context.Context // of every request; ended when Shutdown gives up
	cancel   context.CancelFunc
	idPrefix string
	requests atomic.Uint64
	inFlight atomic.Int64 // for the metrics; gate has the limits
	streams  atomic.Int64
	stopping atomic.Bool
	batches  memory // for batches and the start of their answers
	spooled  memory // on disk, for the rest

	anonymous memory // for the bodies of requests without verified credentials
	gate      *admission.Gate
	linkTurns *credit.Pool // one for each call of another cluster that holds content

	mu        sync.Mutex
	listeners []*listener
	others    []*fasthttp.Server // of other protocols
	stopped   bool

	traffic traffic
}

// New makes a server in front of gw. It does nothing before Serve.
func New(cfg Config, gw Gateway) *Server {
	s := &Server{cfg: cfg.withDefaults(), gw: gw, idPrefix: newIDPrefix()}
	short := s.cfg.Crowded
	s.cfg.Crowded = func() bool {
		return s.gate.Crowded() || s.batches.short() || s.spooled.short() || short()
	}
	s.base, s.cancel = context.WithCancel(context.Background())
	s.batches.name, s.spooled.name = "the memory for batches", "the disk space for answers to batches"
	s.batches.credit, s.spooled.credit = credit.New(s.cfg.BatchMemory, 0), credit.New(s.cfg.SpoolBytes, 0)
	s.met = newMetrics(s.cfg.Registry)
	s.met.gauges(s.cfg.Registry,
		func() float64 { return float64(s.inFlight.Load()) },
		func() float64 { return float64(s.connections()) })
	s.gate, s.linkTurns = admission.NewGate(s.cfg.MaxRequests), credit.NewPool(linkTurns)
	s.anonymous.name, s.anonymous.credit = "the memory for anonymous requests", credit.New(s.cfg.BatchMemory/8, 0)
	s.batches.rejected = s.met.rejected.WithLabelValues("batch_memory").Inc
	s.spooled.rejected = s.met.rejected.WithLabelValues("batch_disk").Inc
	s.anonymous.rejected = s.met.rejected.WithLabelValues("anonymous_memory").Inc
	s.malformed = s.met.route("malformed", "any")
	handler := s.buildRouter()
	s.http = &fasthttp.Server{
		Name:           "tiercel",
		HeaderReceived: s.headerReceived,
		Handler:        handler, ErrorHandler: s.malformedRequest, ExpectHandler: s.expect,
		Logger: serverLog{s.cfg.Logger},

		// A body goes to the handler as it arrives, up to 8 KiB of it before the
		// handler runs; its size is judged there.
		StreamRequestBody:            true,
		MaxRequestBodySize:           math.MaxInt,
		DisablePreParseMultipartForm: true,

		ReadBufferSize:     s.cfg.MaxHeaderBytes,
		WriteBufferSize:    8 << 10, // a small file and its header in one write
		ReadTimeout:        s.cfg.HeaderTimeout,
		IdleTimeout:        s.cfg.IdleTimeout,
		MaxRequestsPerConn: s.cfg.MaxRequestsPerConnection,
		Concurrency:        2*s.cfg.MaxConnections + 16, // our listener refuses first, with an API error

		NoDefaultContentType:  true,
		CloseOnShutdown:       true,
		SecureErrorLogMessage: true,
		LazyRequestTime:       true,
	}
	return s
}

// headerReceived gives the first bytes of a body, which are read before the handler runs, the
// same time as the rest of it.
func (s *Server) headerReceived(h *fasthttp.RequestHeader) (c fasthttp.RequestConfig) {
	if h.ContentLength() > 0 {
		c.ReadTimeout = s.cfg.StallTimeout
	}
	return c
}

func newIDPrefix() string {
	var b [5]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:]) + "-"
}

// Serve accepts connections on ln until Shutdown, then returns nil. It may be
// called for several listeners; with Config.TLS they speak it.
func (s *Server) Serve(ln net.Listener) error {
	own := newListener(ln, &s.cfg, s.met, s.refusedConnection)
	front := net.Listener(own)
	if s.cfg.TLS != nil {
		front = &secretListener{own, s}
	}
	s.mu.Lock()
	if s.stopped {
		s.mu.Unlock()
		return errors.Join(errors.New("serve http: the server is already shut down"), ln.Close())
	}
	s.listeners = append(s.listeners, own)
	s.mu.Unlock()
	go own.recheck(s.base)
	if err := s.http.Serve(front); err != nil {
		return fmt.Errorf("serve http on %s: %w", ln.Addr(), err)
	}
	return nil
}

// Shutdown stops accepting, lets requests under way finish, and closes idle
// connections. When ctx ends first, the requests left are cut off and the
// error of ctx is returned.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	s.stopped = true
	listeners, others := s.listeners, s.others
	s.mu.Unlock()
	defer s.cancel()
	var err error
	for _, l := range listeners {
		err = errors.Join(err, l.Close()) // including one that Serve has not started on yet
		l.closeConns(false)
	}
	for _, other := range append(others, s.http) {
		err = errors.Join(err, other.ShutdownWithContext(ctx))
	}
	if ctx.Err() == nil {
		return err
	}
	s.cancel()
	for _, l := range listeners {
		l.closeConns(true)
	}
	return fmt.Errorf("shut http down: %w", ctx.Err())
}

func (s *Server) connections() (n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		n += l.opened.Load()
	}
	return n
}

// expect validates a request that waits for 100 Continue, so that a refusal comes before its body. It returns the
// status, which is 100 to go on. The server sends the response that is set here with it.
func (s *Server) expect(ctx *fasthttp.RequestCtx) int {
	return s.expectOn(ctx, s.routeOf(string(ctx.Method()), ctx.URI().PathOriginal()))
}

// expectOn is expect for a known route.
func (s *Server) expectOn(ctx *fasthttp.RequestCtx, rt *route) (status int) {
	status = fasthttp.StatusInternalServerError // in case of a panic
	c := s.begin(ctx, rt)
	defer c.end()
	err := c.check()
	if err == nil && rt.expect != nil {
		err = rt.expect(c)
	}
	if err == nil {
		c.withdrawn = true
		return fasthttp.StatusContinue
	}
	c.fail(err)
	c.closeAfter()
	return ctx.Response.StatusCode()
}

// refusedConnection is the whole answer to a connection beyond the limits.
func (s *Server) refusedConnection() []byte {
	e := &model.Error{
		Code: model.CodeOverloaded, Message: "too many connections are open; close some, or try again later",
	}
	return s.wholeAnswer("429 Too Many Requests\r\nRetry-After: "+retryAfterSeconds(e), e)
}

// wholeAnswer returns a complete HTTP error response, for a connection that is refused before any request.
func (s *Server) wholeAnswer(status string, e *model.Error) []byte {
	id := s.appendRequestID(nil)
	body := appendError(nil, e, id)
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
	l.to.Debug("http server", "detail", withoutSecrets(fmt.Appendf(nil, format, args...)))
}
