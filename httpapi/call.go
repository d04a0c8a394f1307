package httpapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strconv"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/model"
	"tiercel/httpapi/admission"
)

// call is one request from begin to end:
//
//	begin ─▶ check (headers, target, host, authorize, admit) ─▶ handler ─▶ end
//
// A handler returns the error it wants answered, or has answered. Calls are
// pooled: nothing may keep one, or what it holds, after end.
type call struct {
	s     *Server
	ctx   *fasthttp.RequestCtx
	conn  *conn // nil if the connection is not from our listener
	route *route
	start time.Time

	session *admission.Session // of the connection
	owner   string             // whose share of the node the request counts against; set by admit
	recheck admission.Check    // of its token; nil without one

	params map[string]string // the query, if the route declares its parameters

	h           headers
	who         *model.Principal // the caller; nil before authorize, and if it is not known
	path, query []byte           // of the target, as on the wire
	id          []byte           // request id
	idBuf       [maxRequestIDBytes]byte
	scratch     []byte
	digests     []digest   // of the body, as the headers say
	body        *body      // nil until a handler reads it
	reserved    share      // for bodies that another protocol buffers
	streaming   bool       // a body stream will record the end of the request
	withdrawn   bool       // only an Expect check; the handler records the request
	longPath    bool       // only a file that S3 has stored can have the path
	auditBody   []byte     // the JSON body, for the audit log
	failed      model.Code // of the error that was answered
}

var calls = sync.Pool{New: func() any { return new(call) }}

// handle makes a fasthttp handler of a route.
func (s *Server) handle(rt *route) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) { s.serve(ctx, rt) }
}

// serve answers a request.
func (s *Server) serve(ctx *fasthttp.RequestCtx, rt *route) {
	c := s.begin(ctx, rt)
	defer c.end()
	err := c.check()
	if err == nil {
		err = rt.serve(c)
	}
	if err != nil {
		c.fail(err)
	}
}

// begin starts a call and counts it as in flight.
func (s *Server) begin(ctx *fasthttp.RequestCtx, rt *route) *call {
	c := calls.Get().(*call)
	c.s, c.ctx, c.route, c.start = s, ctx, rt, time.Now()
	c.streaming, c.withdrawn, c.who, c.auditBody, c.failed = false, false, nil, nil, ""
	c.h.reset()
	c.id = s.appendRequestID(c.idBuf[:0])
	if c.conn = connOf(ctx.Conn()); c.conn != nil {
		c.conn.beginResponse()
		c.conn.linger.Store(false)
		c.conn.meter.begin(s.traffic.ofRoute(rt))
		c.session = &c.conn.session
	} else {
		c.session = new(admission.Session)
	}
	s.inFlight.Add(1)
	return c
}

// end finishes a call. It turns a panic into an answer and a log line: one broken request must not take the node down.
func (c *call) end() {
	if broken := recover(); broken != nil {
		c.s.cfg.Logger.Error("panic in an http handler", "request_id", string(c.id),
			"panic", fmt.Sprint(broken), "stack", string(debug.Stack()))
		c.ctx.Response.Reset()
		c.ctx.SetConnectionClose()
		c.streaming = false
		c.fail(&model.Error{
			Code: model.CodeInternal, Message: "internal error; the log of this node says more under the request id",
		})
	}
	if c.route.protocol != nil {
		c.endProtocol()
	}
	if !c.withdrawn {
		c.s.traffic.ofRoute(c.route).answered(c.ctx.Response.StatusCode(), c.start)
		c.ctx.Response.Header.SetCanonical(headerRequestID, c.id)
		c.leaveBody()
		c.s.closeIfStopping(c.ctx)
	}
	if !c.withdrawn && !c.streaming {
		c.route.metrics.observe(c.ctx.Response.StatusCode(), time.Since(c.start))
	}
	c.audit()
	c.finish()
	if c.session.Revoked() != nil {
		c.closeAfter()
	}
	c.session, c.owner, c.recheck = nil, "", nil
	c.h.reset()
	c.ctx, c.conn, c.route, c.path, c.query, c.who, c.auditBody = nil, nil, nil, nil, nil, nil, nil
	c.digests, c.body, c.longPath = nil, nil, false
	calls.Put(c)
}

// endProtocol does for another protocol what the handlers of the REST API do themselves.
func (c *call) endProtocol() {
	if c.body != nil {
		c.body.close()
	}
	c.reserved.close()
	c.reserved = share{}
	c.route.metrics.countXMLError(&c.ctx.Response)
}

// leaveBody prepares for a body that was not read to its end. The answer must arrive although
// the client may still be sending, and may read nothing before it has sent everything.
func (c *call) leaveBody() {
	announced := c.ctx.Request.Header.ContentLength() // -1: chunked
	if c.conn == nil || announced <= 0 && announced != -1 || c.body != nil && c.body.whole {
		return
	}
	// fasthttp can reuse the connection if only a little of a declared length is left.
	if announced == -1 || c.body != nil && (c.streaming || c.body.err != nil) {
		c.ctx.SetConnectionClose()
	}
	if c.body != nil && c.streaming {
		c.conn.discardInBackground()
	}
	c.conn.linger.Store(true)
}

// check validates and authorizes a request. A request whose framing is in doubt ends its connection.
func (c *call) check() error {
	err := c.h.scan(c.ctx.Request.Header.RawHeaders(), c.route.protocol != nil)
	if saneRequestID(c.h.requestID) {
		c.id = append(c.idBuf[:0], c.h.requestID...)
	}
	if err == nil {
		err = c.h.checkVersion(c.ctx.Request.Header.Protocol())
	}
	if err == nil && c.route.protocol == nil {
		err = c.readTarget()
	}
	if err != nil {
		c.closeAfter()
		return err
	}
	if err := c.checkBrowser(); err != nil {
		return c.refuse(err, "permission_denied")
	}
	if c.route.protocol != nil { // it authorizes by itself, and then calls Admit
		return nil
	}
	if err := c.authorize(); err != nil {
		return err
	}
	return c.admitREST()
}

// readTarget sets c.path and c.query.
func (c *call) readTarget() (err error) {
	c.path, c.query, err = splitTarget(c.ctx.Request.Header.RequestURI())
	if err == nil && !bytes.Equal(c.path, c.ctx.URI().PathOriginal()) {
		err = badTarget("the request target can be read in two ways; begin it with a single %q", "/")
	}
	return err
}

// closeAfter ends the connection after this answer, which is given time to arrive.
func (c *call) closeAfter() {
	c.ctx.SetConnectionClose()
	if c.conn != nil {
		c.conn.linger.Store(true)
	}
}

// fail answers with an error.
func (c *call) fail(err error) {
	if revoked := c.session.Revoked(); revoked != nil && errors.Is(err, context.Canceled) {
		err = revoked
	}
	if p := c.route.protocol; p != nil {
		if err != errAnswered {
			p.Reject(&c.ctx.Response, string(c.id), clientError(err))
		}
		return
	}
	if c.longPath && model.CodeOf(err) == model.CodeNotFound {
		err = badTarget("the path has more than the %d bytes that are allowed, and no S3 object has it",
			model.MaxPathBytes)
	}
	e := clientError(err)
	c.failed = e.Code
	c.route.metrics.countError(string(e.Code))
	if e.Code == model.CodeInternal || e.Code == model.CodeCorrupt {
		c.s.cfg.Logger.Error("http request failed", "request_id", string(c.id),
			"route", c.route.pattern, "code", string(e.Code), "error", err.Error())
	}
	c.setConsistencyHeader(e.Details[model.DetailConsistency] == model.ConsistencyUnchecked)
	c.scratch = appendError(c.scratch[:0], e, c.id)
	writeError(&c.ctx.Response, e, c.scratch)
}

// writeError sets status, headers and body of an error answer.
func writeError(resp *fasthttp.Response, e *model.Error, body []byte) {
	resp.SetStatusCode(statuses[e.Code].status)
	resp.Header.SetContentTypeBytes(typeJSON)
	if wait := retryAfterSeconds(e); wait != "" {
		resp.Header.Set("Retry-After", wait)
	}
	if size, ok := e.Details["size_bytes"]; ok && e.Code == model.CodeRangeNotSatisfiable {
		resp.Header.Set("Content-Range", "bytes */"+size)
	}
	resp.SetBody(body)
}

// answerJSON answers with c.scratch as JSON.
func (c *call) answerJSON(status int) {
	c.ctx.Response.SetStatusCode(status)
	c.ctx.Response.Header.SetContentTypeBytes(typeJSON)
	c.ctx.Response.SetBody(c.scratch)
}

// context returns a context that gives the gateway d for this request.
func (c *call) context(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.base(), d)
}

// filePath returns the tenant and the path of a request's file.
func (c *call) filePath(check func(string) error) (tenant, path string, err error) {
	if path, err = decodePath(c.path[len(basePath)+len("/files"):], check); err != nil {
		return "", "", err
	}
	c.longPath = len(path) > model.MaxPathBytes
	if !c.ctx.IsGet() && !c.ctx.IsHead() {
		if err := checkWritable(path); err != nil {
			return "", "", err
		}
	}
	tenant, err = readTenant(c.h.tenant)
	return tenant, path, err
}

// appendRequestID appends a unique request id: this process's random prefix and a counter.
func (s *Server) appendRequestID(dst []byte) []byte {
	dst = append(dst, s.idPrefix...)
	return strconv.AppendUint(dst, s.requests.Add(1), 16)
}

var (
	headerRequestID = []byte("X-Request-Id")
	typeJSON        = []byte("application/json")
)
