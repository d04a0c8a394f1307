package request

import (
	"cmp"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
)

// A visitor is a caller without a token on a route with Need.Public. It has no grants, so access.Decide allows it only
// public repositories. It takes the slots of anonymous requests.

// admitVisitor makes a visitor the caller. It reads the default tenant, unless the request names another.
func (c *Call) admitVisitor() (err error) {
	tenant := ""
	if c.Headers.Tenant != nil {
		if tenant, err = parse.Tenant(c.Headers.Tenant); err != nil {
			return err
		}
	}
	// The tenant must not be empty, which would bind the principal to the cluster.
	c.Who = &model.Principal{Name: model.Anonymous.Name, Tenant: cmp.Or(tenant, model.DefaultTenant)}
	c.visitor = true
	return nil
}

// refuseVisitor answers as a route that needs a token, so that a visitor does not learn which repositories exist.
func (c *Call) refuseVisitor() error {
	c.Who = nil
	return c.Refuse(c.errNoToken(), "unauthenticated")
}

// RequireToken refuses a visitor.
func (c *Call) RequireToken() error {
	if c.visitor {
		return c.refuseVisitor()
	}
	return c.DecideEach()
}

// MayBePublic is access.MayBePublic for the request's tenant. It is false if the policies cannot be read, in which
// case the request's decisions fail, too.
func (c *Call) MayBePublic(dir string) bool {
	policies, _ := c.bucketPolicies()
	return access.MayBePublic(policies, dir)
}

// AuthorizeByGrant is Authorize for a use that the public may not make of a public repository.
func (c *Call) AuthorizeByGrant(op *access.Operation, scope access.Scope, path string) error {
	c.decisions.byGrant = true
	defer func() { c.decisions.byGrant = false }()
	return c.Authorize(op, scope, path)
}

// allowOtherSites lets any web page read the response, also if it is an error. A browser never adds a token by itself,
// so a page gets only what is public, or what its own token allows. On a node without tokens it would get everything.
func (c *Call) allowOtherSites() {
	if c.Env.Config.Tokens != nil {
		c.HTTP.Response.Header.Set("Access-Control-Allow-Origin", "*")
		c.HTTP.Response.Header.Set("Access-Control-Expose-Headers", "*")
	}
}

// Preflight answers a browser that asks whether a page of another site may send a request to a route with Need.Public.
// It allows no method but the three that a page can use without asking.
func Preflight(c *Call) error {
	c.allowOtherSites()
	h := &c.HTTP.Response.Header
	h.Set("Access-Control-Allow-Headers", "*, Authorization")
	h.Set("Access-Control-Max-Age", "86400")
	h.SetStatusCode(fasthttp.StatusNoContent)
	return nil
}
