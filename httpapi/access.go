package httpapi

import (
	"bytes"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tiercel/cluster/model"
)

// Tokens identifies the caller by the secret of a token. Its errors are unauthenticated. It does not keep the secret.
type Tokens interface {
	Identify(secret string, now time.Time) (*model.Principal, error)
}

// need is what a route (routes.go) requires of its caller.
type need struct {
	open    bool       // no token at all
	role    model.Role // the lowest role allowed
	cluster bool       // needs a token bound to the cluster
	tenant  bool       // concerns one tenant's files; other routes ignore X-Tenant-ID
	audited bool       // a management action: it goes into the audit log, refused ones too
	form    bool       // token and tenant may come as an HTML form
}

var (
	needNothing = need{open: true}
	needToken   = need{role: model.RoleReadOnly}
	// Routes for one tenant. The token decides which tenants a request may name.
	needRead  = need{role: model.RoleReadOnly, tenant: true}
	needWrite = need{role: model.RoleReadWrite, tenant: true}
	needForm  = need{role: model.RoleReadOnly, tenant: true, form: true}
	// Of the cluster.
	needWatch  = need{role: model.RoleReadOnly, cluster: true}
	needManage = need{role: model.RoleAdmin, cluster: true, audited: true}
	// The route for another cluster. The handler checks the tenant, which is in the body.
	needLink = need{role: model.RoleLink}
)

// authorize identifies the caller, refuses a request that the caller's role does not allow, and sets the tenant. From
// here on X-Tenant-ID is a tenant that the token allows, so no handler can use another one by mistake.
func (c *call) authorize() error {
	if c.route.needs.form {
		if err := c.readForm(); err != nil {
			return err
		}
	}
	c.who = &model.Anonymous
	if tokens := c.s.cfg.Tokens; tokens != nil {
		if c.route.needs.open {
			c.who = nil
			return nil
		}
		who, err := c.identify(tokens)
		if err != nil {
			c.who = nil
			return c.refuse(err, "unauthenticated")
		}
		c.who = who
		if err := c.route.needs.check(who); err != nil {
			return c.refuse(err, "permission_denied")
		}
	}
	if !c.route.needs.tenant {
		return nil
	}
	return c.resolveTenant()
}

// identify reads the token of a request.
func (c *call) identify(tokens Tokens) (*model.Principal, error) {
	const op = "authenticate"
	if c.h.authorization == nil {
		c.ctx.Response.Header.Set("WWW-Authenticate", `Bearer realm="tiercel"`)
		return nil, model.Errorf(model.CodeUnauthenticated, op,
			"a token is needed; send it as \"Authorization: Bearer <token>\" (tiercel --token, or TIERCEL_TOKEN)")
	}
	scheme, secret, _ := bytes.Cut(c.h.authorization, []byte(" "))
	var who *model.Principal
	err := error(model.Errorf(model.CodeUnauthenticated, op, "the Authorization header must be \"Bearer <token>\""))
	if equalFold(scheme, "bearer") {
		token := string(trimOWS(secret))
		if who, err = tokens.Identify(token, c.start); err == nil {
			c.recheck = tokenCheck(tokens, token, who)
		}
	}
	if err != nil {
		c.ctx.Response.Header.Set("WWW-Authenticate", `Bearer realm="tiercel", error="invalid_token"`)
		return nil, err
	}
	return who, nil
}

// check returns why a caller may not use a route that needs n; nil if it may.
func (n need) check(who *model.Principal) error {
	const op = "authorize"
	if n.role == model.RoleLink && who.Role != model.RoleLink {
		n.cluster = true // an admin of one tenant manages nothing
	}
	switch {
	case !who.Role.Includes(n.role):
		return model.Errorf(model.CodePermissionDenied, op,
			"this needs the role %s; the token %q has %s", n.role, who.Name, who.Role).
			With("needed_role", string(n.role))
	case n.cluster && !who.Cluster():
		return model.Errorf(model.CodePermissionDenied, op,
			"this is about the whole cluster; the token %q is bound to the tenant %q, and one bound to the cluster "+
				"is needed", who.Name, who.Tenant).
			With("needed_role", string(n.role)).With("needed_scope", "cluster")
	}
	return nil
}

// resolveTenant checks the request's tenant against its token, and sets the tenant to use.
func (c *call) resolveTenant() error {
	if c.h.tenant == nil && c.who.Cluster() {
		return nil // the default tenant
	}
	named := ""
	if c.h.tenant != nil {
		var err error
		if named, err = readTenant(c.h.tenant); err != nil {
			return err
		}
	}
	tenant, err := c.who.TenantFor(named)
	if err != nil {
		return c.refuse(err, "not_found")
	}
	c.h.tenant = append([]byte(nil), tenant...)
	return nil
}

// refuse counts a refusal and reports it to Config.Refused. The body of a refused request is not read.
func (c *call) refuse(err error, reason string) error {
	c.s.met.refusedRequests.WithLabelValues(reason).Inc()
	c.reportRefusal(err)
	if c.h.transferEncoding != nil || len(c.h.contentLength) > 0 && string(c.h.contentLength) != "0" {
		c.closeAfter()
	}
	return err
}

func newRefusedRequests() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "tiercel_http_refused_requests_total",
		Help: "Requests refused by authentication or authorization.",
	}, []string{"reason"})
}
