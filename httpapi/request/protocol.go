package request

import (
	"cmp"
	"context"
	"errors"
	"io"

	"tiercel/cluster/model"
	"tiercel/httpapi/admission"
	"tiercel/httpapi/pipeline"
	"tiercel/internal/data/credit"
)

// errAnswered is returned for a request whose rejection another protocol has already written.
var errAnswered = errors.New("the protocol has written its response")

// ProtocolRoutes returns a route of p for each of knownMethods.
func (s *Env) ProtocolRoutes(name string, p pipeline.Protocol) (routes [len(knownMethods)]*Route) {
	serve := func(c *Call) error {
		p.Serve(c.HTTP, (*protocolCall)(c))
		return nil
	}
	expect := func(c *Call) error {
		if !p.Expect(c.HTTP, (*protocolCall)(c)) {
			return errAnswered
		}
		return nil
	}
	for i, method := range knownMethods {
		routes[i] = &Route{
			Method: method, Pattern: name, protocol: p, Serve: serve, Expect: expect,
			Metrics: s.Meters.Route(name, method),
		}
	}
	return routes
}

// protocolCall is a call as another protocol sees it.
type protocolCall Call

// ID implements pipeline.Request.
func (r *protocolCall) ID() string { return string(r.RequestID) }

// Context implements pipeline.Request.
func (r *protocolCall) Context() context.Context { return (*Call)(r).BaseContext() }

// Admit implements pipeline.Request.
func (r *protocolCall) Admit(caller pipeline.Caller) error {
	if caller.Who == nil {
		return (*Call)(r).admitAnonymous()
	}
	caller.Tenant = cmp.Or(caller.Tenant, caller.Who.Tenant, model.DefaultTenant)
	claim := admission.Claim{
		Class: admission.Tenant, Owner: caller.Tenant, Credential: caller.Who.Name, Grant: caller.Grant,
	}
	if caller.Grant != "" {
		claim.Credential += presigned
	}
	if err := (*Call)(r).admit(claim, caller.Check); err != nil {
		return err
	}
	// The slot counts against the tenant, but the memory of a caller without a key has a separate owner.
	if r.owner = caller.MemoryOwner(); r.reserved.Of != r.Env.anonymous {
		return nil
	}
	// A form is read before its signature is known, so its memory was taken from the pool for anonymous requests. Move
	// that amount to the caller's share.
	early := r.reserved
	r.reserved = Share{}
	return r.Reserve(early.Close())
}

// claim admits a request as anonymous if it needs resources before Admit. A request takes no slot earlier, so that
// anonymous requests cannot keep a signed one from being authenticated.
func (r *protocolCall) claim() (claim admission.Claim, err error) {
	if _, admitted := r.session.Claim(); !admitted {
		err = (*Call)(r).admitAnonymous()
	}
	claim, _ = r.session.Claim()
	return claim, err
}

// Reserve implements pipeline.Request.
func (r *protocolCall) Reserve(bytes int64) error {
	claim, err := r.claim()
	if err != nil {
		return err
	}
	if r.reserved.Of == nil {
		r.reserved = (*Call)(r).Share(credit.For(int64(r.HTTP.Request.Header.ContentLength())))
		if claim.Class == admission.Anonymous {
			r.reserved.Of = r.Env.anonymous
		}
	}
	return r.reserved.Take(bytes)
}

// Body implements pipeline.Request.
func (r *protocolCall) Body() io.Reader {
	if r.body == nil {
		size := int64(r.HTTP.Request.Header.ContentLength())
		// fasthttp uses -1 for a chunked body, and -2 if the request declares no body.
		if size < -1 { // neither a length nor chunks
			size = 0
		}
		// Waiting for a body needs a slot. If none is free, the first Read returns that error.
		if b := (*Call)(r).OpenBody(size); !b.whole {
			_, b.err = r.claim()
		}
	}
	return codedBody{r.body}
}

// codedBody is a body whose errors are *model.Error.
type codedBody struct{ *Body }

func (b codedBody) Read(p []byte) (int, error) {
	n, err := b.Body.Read(p)
	if err != nil && err != io.EOF && err != ErrBodyClosed {
		err = b.Fault("")
	}
	return n, err
}
