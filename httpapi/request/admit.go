package request

import (
	"cmp"
	"context"
	"strings"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/admission"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/connection"
	"tiercel/internal/data/credit"
)

// admit takes a slot for the request, or returns overloaded. check is repeated while the request is in flight.
func (c *Call) admit(claim admission.Claim, check admission.Check) error {
	if err := c.session.Admit(c.Env.Gate, claim, check); err != nil {
		c.Env.Meters.Rejected.WithLabelValues(claim.Class.String() + "_requests").Inc()
		return err
	}
	c.owner = claim.Owner
	if c.Env.Config.Tokens != nil {
		// Signed URLs and forms have separate slots, but count against the other limits of the principal that made
		// them.
		c.principal = cmp.Or(strings.TrimSuffix(claim.Credential, presigned), "(anonymous)")
	}
	// The connection no longer counts against the limit of its address, which tenants behind one proxy share.
	if c.conn != nil && claim.Class != admission.Anonymous {
		c.conn.Authenticated()
	}
	return nil
}

// presigned ends the name under which the signed URLs and forms of a principal get request slots.
const presigned = " presigned"

// Principal returns the name against whose limits an admitted request counts, or "" on a node without authentication.
func (c *Call) Principal() string { return c.principal }

// Owner returns the credit.Owner of an admitted request.
func (c *Call) Owner() string { return credit.Owner(c.owner, c.principal) }

func (c *Call) withPrincipal(ctx context.Context) context.Context {
	if c.principal == "" {
		return ctx
	}
	return credit.WithPrincipal(ctx, c.principal)
}

// A principal may change 200 leases a second on one node, after 12,000 without a pause.
const leaseCost, leaseBurst = 5 * time.Millisecond, time.Minute

// AdmitLease returns overloaded if the caller changes leases too often. Each change is a log entry, and needs only the
// right to read.
func (c *Call) AdmitLease() error {
	if !c.Env.leaseChanges.Allows(c.Start, c.Owner()) {
		return model.Errorf(model.CodeOverloaded, "lease",
			"this principal or its tenant takes and ends leases too often; keep each for longer, and try again")
	}
	c.Env.leaseChanges.Charge(c.Start, c.Owner(), leaseCost)
	return nil
}

// admitREST admits an authorized request of the REST API. Open routes need no slot: they never wait, and a probe
// must always get through.
func (c *Call) admitREST() error {
	needs := c.Route.Needs
	if needs.Open {
		return nil
	}
	if c.visitor {
		return c.admitAnonymous()
	}
	claim := admission.Claim{Class: admission.Tenant, Owner: c.Who.Tenant, Credential: c.Who.Name}
	administers := needs.Actions == model.ActionAdmin // a revocation must not wait for the requests that it ends
	// A principal of a tenant uses that tenant's share, or the separate class Admin on a route that manages access. A
	// principal of the cluster uses the share of the tenant that it works on, its own share as a link, and otherwise
	// the class Operator.
	switch {
	case !c.Who.Cluster() && administers:
		claim.Class = admission.Admin
	case !c.Who.Cluster():
	case needs.Tenant && !administers:
		claim.Owner = c.Tenant()
	case needs == NeedLink:
		claim.Owner = "link " + c.Who.Name // its tenant is in the body; no tenant has such a name
	default:
		claim = admission.Claim{Class: admission.Operator, Owner: c.Who.Name, Credential: c.Who.Name}
	}
	if c.Shared != nil { // the visitors of a popular link must not take the slots of its creator
		claim.Credential += presigned
		// Grant divides those slots among the shared files. It is unrelated to the grants of a principal.
		claim.Grant = c.Shared.Path
	}
	return c.admit(claim, c.recheck)
}

// admitAnonymous admits a request without verified credentials.
func (c *Call) admitAnonymous() error {
	return c.admit(admission.Claim{Class: admission.Anonymous,
		Owner: connection.SourceOf(c.HTTP.RemoteAddr()).Addr.String()}, nil)
}

// tokenCheck returns a check that fails once secret no longer has all rights of who.
func tokenCheck(tokens backend.Tokens, secret string, who *model.Principal) admission.Check {
	return func(now time.Time) error {
		current, err := tokens.Identify(secret, now)
		if err != nil {
			return err
		}
		return access.Retains(current, who)
	}
}

// inFlightRequest holds a request's slot. Until a streamed response is sent it is a value of the request, which
// fasthttp closes.
type inFlightRequest struct {
	s       *Env
	session *admission.Session
}

// Close implements io.Closer.
func (r inFlightRequest) Close() error {
	r.session.Finish(time.Now())
	r.s.InFlight.Add(-1)
	return nil
}

// finish returns the slot of the request, now or after its streamed response.
func (c *Call) finish() {
	r := inFlightRequest{c.Env, c.session}
	if c.HTTP.Response.IsBodyStream() {
		c.HTTP.SetUserValue(inFlightRequest{}, r)
	} else {
		_ = r.Close() // it never fails
	}
}
