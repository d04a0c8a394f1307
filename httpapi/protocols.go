package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/admission"
	"tiercel/httpapi/pipeline"
	"tiercel/internal/credit"
)

// ServeProtocol accepts connections on ln for another protocol, as Serve does for ours, with the same limits on
// connections, requests and slow clients, and with the same TLS. name is the protocol's route in the metrics.
func (s *Server) ServeProtocol(ln net.Listener, name string, p pipeline.Protocol) error {
	own := newListener(ln, &s.cfg, s.met, func() []byte {
		var response fasthttp.Response
		p.Reject(&response, string(s.appendRequestID(nil)),
			model.Errorf(model.CodeOverloaded, "accept", "too many connections are open; try again later"))
		response.SetConnectionClose()
		return []byte(response.String())
	})
	front := net.Listener(own)
	if s.cfg.TLS != nil {
		front = &secretListener{own, s}
	}
	routes := s.protocolRoutes(name, p)
	server := &fasthttp.Server{
		Name: s.http.Name, HeaderReceived: s.headerReceived, Logger: s.http.Logger,
		Handler:       s.traced(name, func(ctx *fasthttp.RequestCtx) { s.serve(ctx, routes[methodIndex(ctx)]) }),
		ExpectHandler: func(ctx *fasthttp.RequestCtx) int { return s.expectOn(ctx, routes[methodIndex(ctx)]) },
		ErrorHandler: func(ctx *fasthttp.RequestCtx, err error) {
			if e := unreadable(ctx, err); e != nil {
				p.Reject(&ctx.Response, string(s.appendRequestID(nil)), e)
				routes[0].metrics.observe(ctx.Response.StatusCode(), 0) // its method is not known
				routes[0].metrics.countXMLError(&ctx.Response)
			}
		},
		StreamRequestBody: true, MaxRequestBodySize: math.MaxInt, DisablePreParseMultipartForm: true,
		ReadBufferSize: s.http.ReadBufferSize, WriteBufferSize: s.http.WriteBufferSize, ReadTimeout: s.http.ReadTimeout,
		IdleTimeout:        s.http.IdleTimeout,
		MaxRequestsPerConn: s.http.MaxRequestsPerConn, Concurrency: s.http.Concurrency, NoDefaultContentType: true,
		CloseOnShutdown: true, SecureErrorLogMessage: true, LazyRequestTime: true,
	}
	s.mu.Lock()
	if s.stopped {
		s.mu.Unlock()
		return errors.Join(fmt.Errorf("serve %s: the server is already shut down", name), ln.Close())
	}
	s.listeners, s.others = append(s.listeners, own), append(s.others, server)
	s.mu.Unlock()
	go own.recheck(s.base)
	if err := server.Serve(front); err != nil {
		return fmt.Errorf("serve %s on %s: %w", name, ln.Addr(), err)
	}
	return nil
}

// errAnswered is returned for a request whose rejection another protocol has already written.
var errAnswered = errors.New("the protocol has written its response")

// protocolRoutes returns a route of p for each of knownMethods.
func (s *Server) protocolRoutes(name string, p pipeline.Protocol) (routes [len(knownMethods)]*route) {
	serve := func(c *call) error {
		p.Serve(c.ctx, (*request)(c))
		return nil
	}
	expect := func(c *call) error {
		if !p.Expect(c.ctx, (*request)(c)) {
			return errAnswered
		}
		return nil
	}
	for i, method := range knownMethods {
		routes[i] = &route{
			method: method, pattern: name, protocol: p, serve: serve, expect: expect,
			metrics: s.met.route(name, method),
		}
	}
	return routes
}

// request is a call as another protocol sees it.
type request call

// ID implements pipeline.Request.
func (r *request) ID() string { return string(r.id) }

// Context implements pipeline.Request.
func (r *request) Context() context.Context { return (*call)(r).base() }

// Admit implements pipeline.Request.
func (r *request) Admit(caller pipeline.Caller) error {
	if caller.Who == nil {
		return (*call)(r).admitAnonymous()
	}
	tenant := cmp.Or(caller.Tenant, caller.Who.Tenant, model.DefaultTenant)
	err := (*call)(r).admit(admission.Claim{Class: admission.Tenant, Owner: tenant}, caller.Check)
	if err != nil || r.reserved.of != &r.s.anonymous {
		return err
	}
	// The memory of a form moves to its tenant, too.
	early := r.reserved
	r.reserved = share{}
	return r.Reserve(early.close())
}

// claim admits a request as anonymous if it needs resources before Admit. A request takes no slot earlier, so that
// anonymous requests cannot keep a signed one from being authenticated.
func (r *request) claim() (claim admission.Claim, err error) {
	if _, admitted := r.session.Claim(); !admitted {
		err = (*call)(r).admitAnonymous()
	}
	claim, _ = r.session.Claim()
	return claim, err
}

// Reserve implements pipeline.Request.
func (r *request) Reserve(bytes int64) error {
	claim, err := r.claim()
	if err != nil {
		return err
	}
	if r.reserved.of == nil {
		r.reserved = (*call)(r).share(credit.For(int64(r.ctx.Request.Header.ContentLength())))
		if claim.Class == admission.Anonymous {
			r.reserved.of = &r.s.anonymous
		}
	}
	return r.reserved.take(bytes)
}

// Body implements pipeline.Request.
func (r *request) Body() io.Reader {
	if r.body == nil {
		size := int64(r.ctx.Request.Header.ContentLength())
		if size < -1 { // neither a length nor chunks
			size = 0
		}
		if b := (*call)(r).openBody(size); !b.whole {
			_, b.err = r.claim()
		}
	}
	return codedBody{r.body}
}

// codedBody is a body whose errors are *model.Error.
type codedBody struct{ *body }

func (b codedBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	if err != nil && err != io.EOF && err != errBodyClosed {
		err = b.fault("")
	}
	return n, err
}

// CountRefusal counts a request of another protocol that was refused as unauthenticated or permission_denied.
func (s *Server) CountRefusal(reason model.Code) {
	s.met.refusedRequests.WithLabelValues(string(reason)).Inc()
}

// knownMethods bounds the label method. The first stands for all that are not listed.
var knownMethods = [...]string{"any", "GET", "PUT", "HEAD", "POST", "DELETE"}

func methodIndex(ctx *fasthttp.RequestCtx) int {
	return max(0, slices.Index(knownMethods[:], string(ctx.Method())))
}

// countXMLError counts the code of an error response that is XML, as in S3.
func (r *routeMetrics) countXMLError(response *fasthttp.Response) {
	if response.StatusCode() < fasthttp.StatusBadRequest || response.IsBodyStream() {
		return
	}
	_, rest, _ := bytes.Cut(response.Body(), []byte("<Code>"))
	if code, _, ok := bytes.Cut(rest, []byte("</Code>")); ok {
		r.countError(string(code))
	}
}
