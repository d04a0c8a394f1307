package httpapi

import (
	"cmp"
	"context"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/admission"
)

// admit takes a slot for the request, or returns overloaded. check is repeated while the request is in flight.
func (c *call) admit(claim admission.Claim, check admission.Check) error {
	if err := c.session.Admit(c.s.gate, claim, check); err != nil {
		c.s.met.rejected.WithLabelValues(claim.Class.String() + "_requests").Inc()
		return err
	}
	c.owner = claim.Owner
	if c.conn != nil && claim.Class != admission.Anonymous {
		c.conn.owner.authenticated(c.conn)
	}
	return nil
}

// admitREST admits an authorized request of the REST API. Open routes need no slot: they never wait, and a probe
// must always get through.
func (c *call) admitREST() error {
	needs := c.route.needs
	if needs.open {
		return nil
	}
	claim := admission.Claim{Class: admission.Tenant, Owner: c.who.Tenant}
	switch {
	case !c.who.Cluster():
	case needs.tenant:
		claim.Owner = cmp.Or(string(c.h.tenant), model.DefaultTenant)
	case needs == needLink:
		claim.Owner = "link " + c.who.Name // its tenant is in the body; no tenant has such a name
	default:
		claim = admission.Claim{Class: admission.Operator, Owner: c.who.Name}
	}
	return c.admit(claim, c.recheck)
}

// admitAnonymous admits a request without verified credentials.
func (c *call) admitAnonymous() error {
	return c.admit(admission.Claim{Class: admission.Anonymous, Owner: keyOf(c.ctx.RemoteAddr()).addr.String()}, nil)
}

// tokenCheck returns a check that fails once secret no longer has the role and tenant of who.
func tokenCheck(tokens Tokens, secret string, who *model.Principal) admission.Check {
	return func(now time.Time) error {
		current, err := tokens.Identify(secret, now)
		if err == nil && (!current.Role.Includes(who.Role) || current.Tenant != who.Tenant) {
			return model.Errorf(model.CodeUnauthenticated, "authenticate", "the token %q has changed", who.Name)
		}
		return err
	}
}

// inFlightRequest holds a request's slot. Until a streamed response is sent it is a value of the request, which
// fasthttp closes.
type inFlightRequest struct {
	s       *Server
	session *admission.Session
}

// Close implements io.Closer.
func (r inFlightRequest) Close() error {
	r.session.Finish(time.Now())
	r.s.inFlight.Add(-1)
	return nil
}

// finish returns the slot of the request, now or after its streamed response.
func (c *call) finish() {
	r := inFlightRequest{c.s, c.session}
	if c.ctx.Response.IsBodyStream() {
		c.ctx.SetUserValue(inFlightRequest{}, r)
	} else {
		_ = r.Close() // it never fails
	}
}

// recheck stops the requests whose credentials are no longer valid, every RecheckInterval until ctx ends.
func (l *listener) recheck(ctx context.Context) {
	tick := time.NewTicker(l.limits.RecheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := time.Now()
		for _, c := range l.conns() {
			// The connection's own goroutine meets any error of these calls.
			switch c.session.Recheck(now) {
			case admission.Interrupt:
				l.met.refusedRequests.WithLabelValues("revoked").Inc()
				_ = c.Conn.SetReadDeadline(now)
			case admission.Disconnect:
				_ = c.Conn.Close()
			}
		}
	}
}
