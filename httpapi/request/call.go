package request

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/admission"
	"tiercel/httpapi/api"
	"tiercel/httpapi/connection"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/internal/data/barrier"
	"tiercel/internal/data/readindex"
	"tiercel/internal/env"
)

// Call is one request from begin to end:
//
//	begin ─▶ check (headers, target, host, authorize, admit) ─▶ handler ─▶ end
//
// A handler returns the error it wants answered, or has answered. Calls are
// pooled: nothing may keep one, or what it holds, after end.
type Call struct {
	Env   *Env
	HTTP  *fasthttp.RequestCtx
	conn  *connection.Conn // nil if the connection is not from our listener
	Route *Route
	Start time.Time

	session   *admission.Session // of the connection
	owner     string             // whose share of the node the request counts against; set by admit
	principal string             // whose part of that share; empty without authentication
	recheck   admission.Check    // of its token; nil without one

	decisions decisions
	visitor   bool              // Who stands for a caller without a token; see public.go
	Shared    *access.ShareLink // what the request may read, on a route with Need.Shared

	Params map[string]string // the query, if the route declares its parameters

	Headers     parse.Headers
	Who         *model.Principal // the caller; nil before authorize, and if it is not known
	Path, Query []byte           // of the target, as on the wire
	RequestID   []byte           // request id
	idBuf       [parse.MaxRequestIDBytes]byte
	Scratch     []byte
	Digests     []parse.Digest       // of the body, as the headers say
	body        *Body                // nil until a handler reads it
	reserved    Share                // for bodies that another protocol buffers
	constant    []byte               // the body of AnswerConstant
	Streaming   bool                 // a body stream will record the end of the request
	expecting   bool                 // the request waits for 100 Continue
	withdrawn   bool                 // only an Expect check; the handler records the request
	longPath    bool                 // only a file that S3 has stored can have the path
	auditBody   []byte               // the JSON body, for the audit log
	AuditDetail string               // what the audit log cannot see in the request
	AuditTenant string               // the affected tenant, if the handler determines it
	bypassed    bool                 // it asks to override a governance retention
	cancels     []context.CancelFunc // of the contexts that end with the call
	Failed      model.Code           // of the error that was answered

	// AuditRoutine makes the audit record routine. A handler sets it if it sends no change, as in a dry run.
	AuditRoutine bool
	// Confirms says that the client takes the response for a completed write, although it is an error or the response
	// to a read. It then waits for the standby, like a successful write request that has committed nothing.
	Confirms bool
	tracker  *barrier.Tracker // nil until a write request calls the gateway

	readIndex *readindex.Scope // nil until it is needed
	base      context.Context  // of BaseContext, without the caller; nil until it is needed
}

var calls = sync.Pool{New: func() any { return new(Call) }}

// Handler makes a fasthttp handler of a route.
func (s *Env) Handler(rt *Route) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) { s.Serve(ctx, rt) }
}

// Serve answers a request.
func (s *Env) Serve(ctx *fasthttp.RequestCtx, rt *Route) {
	c := s.begin(ctx, rt)
	defer c.end()
	err := c.check()
	if err == nil {
		err = rt.Serve(c)
	}
	if err == nil {
		// A safety net: a handler for files that has never asked for an access decision must not answer.
		err = c.checkDecided()
	}
	// In a two-node cluster, a response that confirms a write may first have to wait until the standby has it.
	if err = c.awaitStandby(err); err != nil {
		c.fail(err)
	}
}

// Expect validates a request that waits for 100 Continue, so that a refusal comes before its body. It returns the
// status: 100 if the client may send the body. With any other status, the server sends the response that is set here.
func (s *Env) Expect(ctx *fasthttp.RequestCtx, rt *Route) (status int) {
	status = fasthttp.StatusInternalServerError // in case of a panic
	c := s.begin(ctx, rt)
	c.expecting = true
	defer c.end()
	err := c.check()
	if err == nil && rt.Expect != nil {
		err = rt.Expect(c)
	}
	// Reject an upload for which the node has no room now, before the client sends it.
	if err == nil && ctx.IsPut() && s.Config.ExpectPut != nil {
		err = s.Config.ExpectPut(c.Owner(), int64(ctx.Request.Header.ContentLength()))
	}
	if err == nil {
		// Serve gets the request again, with a new call. This one must leave no audit record and count no request.
		c.withdrawn = true
		if c.conn != nil {
			c.conn.Continued = true
		}
		return fasthttp.StatusContinue
	}
	c.fail(err)
	c.closeAfter()
	return ctx.Response.StatusCode()
}

// begin starts a call and counts it as in flight.
func (s *Env) begin(ctx *fasthttp.RequestCtx, rt *Route) *Call {
	c := calls.Get().(*Call)
	c.Env = s
	c.HTTP = ctx
	c.Route = rt
	c.Start = time.Now()
	c.Streaming = false
	c.withdrawn = false
	c.Who = nil
	c.auditBody = nil
	c.AuditDetail = ""
	c.Failed = ""
	c.Headers.Reset()
	c.RequestID = s.AppendRequestID(c.idBuf[:0])
	if c.conn = connection.Of(ctx.Conn()); c.conn != nil {
		c.conn.BeginRequest(c.Start)
		c.conn.Linger.Store(false)
		c.conn.Meter.Begin(s.counterOf(rt))
		c.session = &c.conn.Session
	} else {
		c.session = new(admission.Session)
	}
	// A listing of the catalog needs a turn, which bounds the memory of its pages. A read keeps its turn to the end,
	// because it makes its response from those pages. A change holds one only while it lists: it has a small response,
	// and may run for minutes.
	c.session.Listing.Begin(s.ListingTurns, c.reads())
	s.InFlight.Add(1)
	return c
}

// end finishes a call. It turns a panic into an answer and a log line: one broken request must not take the node down.
func (c *Call) end() {
	defer c.release()
	if caught := env.Recovered(recover()); caught != nil {
		logPanic(c.Env.Config.Logger, c.RequestID, caught)
		c.resetResponse()
		c.closeAfter()
		c.fail(errPanicked)
	}
	if c.body != nil {
		c.body.Close()
	}
	c.reserved.Close()
	c.audit() // of what the request did, even if there is no memory for its response
	c.chargeResponse()
	// Another protocol writes its own errors, which fail does not count. Take their code from the response.
	if c.Route.protocol != nil {
		c.Route.Metrics.CountXMLError(&c.HTTP.Response)
	}
	took := time.Since(c.Start)
	if !c.withdrawn {
		c.Env.counterOf(c.Route).Answered(c.HTTP.Response.StatusCode(), took)
		c.HTTP.Response.Header.SetCanonical(render.HeaderRequestID, c.RequestID)
		c.leaveBody()
		c.closeIfOverloaded()
		c.Env.closeIfStopping(c.HTTP)
	}
	if !c.withdrawn && !c.Streaming {
		c.Route.Metrics.Observe(c.HTTP.Response.StatusCode(), took)
	}
}

// release returns all that the call holds, also if end itself has panicked.
func (c *Call) release() {
	c.reserved.Close()
	c.session.Listing.End()
	c.endContexts()
	c.finish()
	if c.session.Revoked() != nil {
		c.closeAfter()
	}
	if cap(c.Scratch) > freeResponseBytes { // the next request would hold it without a charge
		c.Scratch = nil
	}
	c.session = nil
	c.owner = ""
	c.principal = ""
	c.recheck = nil
	c.decisions = decisions{}
	c.visitor = false
	c.Headers.Reset()
	c.HTTP = nil
	c.conn = nil
	c.Route = nil
	c.Path = nil
	c.Query = nil
	c.Who = nil
	c.auditBody = nil
	c.Digests = nil
	c.body = nil
	c.longPath = false
	c.reserved = Share{}
	c.constant = nil
	c.Shared = nil
	c.tracker = nil
	c.readIndex = nil
	c.base = nil
	c.Confirms = false
	c.Params = nil
	c.AuditTenant = ""
	c.bypassed = false
	c.expecting = false
	c.AuditRoutine = false
	calls.Put(c)
}

// leaveBody prepares for a body that was not read to its end. The answer must arrive although
// the client may still be sending, and may read nothing before it has sent everything.
func (c *Call) leaveBody() {
	announced := c.HTTP.Request.Header.ContentLength() // -1: chunked
	if c.conn == nil || (announced <= 0 && announced != -1) || (c.body != nil && c.body.whole) {
		return
	}
	// fasthttp can reuse the connection if only a little of a declared length is left. It waits for that rest before it
	// ends the request, so a response that holds a slot or memory must close the connection.
	response := &c.HTTP.Response
	holds := response.IsBodyStream() || len(response.Body()) > freeResponseBytes
	if announced == -1 || holds || (c.body != nil && c.body.err != nil) {
		c.HTTP.SetConnectionClose()
	}
	// The handler has stopped reading, and has a long response. A client that reads only after it has sent everything
	// would wait for the server, and the server for it, so drop the rest of the body meanwhile.
	if c.body != nil && c.Streaming {
		c.conn.DiscardInBackground()
	}
	// Linger tells the connection's Close that the client may still be sending.
	c.conn.Linger.Store(true)
}

// closeIfOverloaded ends the connection of a large upload under overload. Its receive window has grown to megabytes, so
// the next upload would use the link before it is admitted.
func (c *Call) closeIfOverloaded() {
	const largeBytes = 256 << 10
	overloaded := c.Env.Config.Overloaded
	if overloaded != nil && c.body != nil && c.body.whole && c.conn != nil && c.conn.Taken > largeBytes &&
		overloaded(c.owner) {
		c.HTTP.SetConnectionClose()
	}
}

// check validates and authorizes a request. A request whose framing is in doubt ends its connection.
func (c *Call) check() error {
	head := &c.HTTP.Request.Header
	err := parse.CheckRepeats(head.RequestURI(), head.RawHeaders())
	if err == nil {
		// Another protocol (S3) parses its own headers and target. Only the framing of its body is read here.
		err = c.Headers.Scan(head.RawHeaders(), c.Route.protocol != nil)
	}
	// Also after an error, so that the rejection has the client's id if Scan got that far.
	if parse.SaneRequestID(c.Headers.RequestID) {
		c.RequestID = append(c.idBuf[:0], c.Headers.RequestID...)
	}
	if err == nil {
		err = c.Headers.CheckVersion(c.HTTP.Request.Header.Protocol())
	}
	if err == nil && c.Route.protocol == nil {
		err = c.readTarget()
	}
	if err != nil {
		c.closeAfter()
		return err
	}
	if err := c.checkBrowser(); err != nil {
		return c.Refuse(err, "permission_denied")
	}
	if err := c.awaitOpen(); err != nil {
		return err
	}
	if c.Route.protocol != nil { // it authorizes by itself, and then calls Admit
		return nil
	}
	if err := c.authorize(); err != nil {
		return err
	}
	// A change runs only if the audit log can take its record. A revocation is exempt, so that it always works.
	if c.Route.Audit == api.AuditChange && !c.Route.Revokes {
		if err := c.AdmitChange(); err != nil {
			return err
		}
	}
	return c.admitREST()
}

// readTarget sets c.Path and c.Query. It rejects a target in which fasthttp finds another path, because the router has
// chosen the route by that one, and the handler would act on ours.
func (c *Call) readTarget() (err error) {
	c.Path, c.Query, err = parse.SplitTarget(c.HTTP.Request.Header.RequestURI())
	if err == nil && !bytes.Equal(c.Path, c.HTTP.URI().PathOriginal()) {
		err = parse.BadTarget("the request target can be read in two ways; begin it with a single %q", "/")
	}
	return err
}

// closeAfter ends the connection after this answer, which is given time to arrive.
func (c *Call) closeAfter() {
	c.HTTP.SetConnectionClose()
	if c.conn != nil {
		c.conn.Linger.Store(true)
	}
}

// fail answers with an error.
func (c *Call) fail(err error) {
	// A revocation cancels the request's context. Report the revocation, or the client would be told of a shutdown.
	if revoked := c.session.Revoked(); revoked != nil && errors.Is(err, context.Canceled) {
		err = revoked
	}
	if p := c.Route.protocol; p != nil {
		// errAnswered means that the protocol has written the rejection already.
		if err != errAnswered {
			p.Reject(&c.HTTP.Response, string(c.RequestID), c.clientError(err))
		}
		return
	}
	// Only S3 can store a file under such a long path. If there is none, the path is invalid and not merely unused.
	if c.longPath && model.CodeOf(err) == model.CodeNotFound {
		err = parse.BadTarget("the path has more than the %d bytes that are allowed, and no S3 object has it",
			model.MaxPathBytes)
	}
	e := c.hideOthers(c.clientError(err))
	c.Failed = e.Code
	c.Route.Metrics.CountError(string(e.Code))
	if e.Code == model.CodeInternal || e.Code == model.CodeCorrupt {
		c.Env.Config.Logger.Error("http request failed", "request_id", string(c.RequestID),
			"route", c.Route.Pattern, "code", string(e.Code), "error", err.Error())
	}
	c.SetConsistencyHeader(e.Details[model.DetailConsistency] == model.ConsistencyUnchecked)
	if c.Route.AppendError != nil {
		c.Scratch = c.Route.AppendError(c, c.Scratch[:0], e)
	} else {
		c.Scratch = render.AppendError(c.Scratch[:0], e, c.RequestID)
	}
	render.WriteError(&c.HTTP.Response, e, c.Scratch)
}

// AnswerJSON answers with c.Scratch as JSON.
func (c *Call) AnswerJSON(status int) {
	c.HTTP.Response.SetStatusCode(status)
	c.HTTP.Response.Header.SetContentTypeBytes(render.TypeJSON)
	if len(c.Scratch) <= freeResponseBytes {
		c.HTTP.Response.SetBody(c.Scratch)
		return
	}
	c.HTTP.Response.SetBodyRaw(c.Scratch) // saves a copy
	c.Scratch = nil
}

// AppendRequestID appends a unique request id: this process's random prefix and a counter.
func (s *Env) AppendRequestID(dst []byte) []byte {
	dst = append(dst, s.idPrefix...)
	return strconv.AppendUint(dst, s.requests.Add(1), 16)
}
