package request

import (
	"bytes"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/parse"
)

// Need is what a route (httpapi/routes.go) requires of its caller.
type Need struct {
	Open    bool          // no token at all
	Anybody bool          // a valid token, even one without grants
	Actions model.Actions // at least one of them, on some path
	Also    model.Actions // if set, all of these and of Actions, on all paths
	Tenant  bool          // concerns one tenant's files; other routes ignore X-Tenant-ID
	Audited bool          // a management action: it goes into the audit log, refused ones too
	Form    bool          // token and tenant may come as an HTML form
	Shared  bool          // a share link takes the place of the token, and names the tenant and the path
	Public  bool          // any caller, even without a token, reaches the handler, and may read public repositories
}

// What routes need of their callers.
var (
	NeedNothing  = Need{Open: true}
	NeedIdentity = Need{Anybody: true}
	NeedToken    = Need{Actions: model.AllActions &^ (model.ActionLink | model.ActionMetrics)}
	NeedAdmin    = Need{Actions: model.ActionAdmin, Audited: true}
	// NeedTenantAdmin is NeedAdmin for a change within one tenant.
	NeedTenantAdmin = Need{Actions: model.ActionAdmin, Audited: true, Tenant: true}
	// Routes for the files of one tenant. Their handlers pass each path to Call.Authorize.
	NeedRead  = Need{Actions: model.ActionRead, Tenant: true}
	NeedWrite = Need{Actions: model.FileActions &^ model.ActionRead, Tenant: true}
	NeedForm  = Need{Actions: model.ActionRead, Tenant: true, Form: true}
	NeedShare = Need{Actions: model.ActionRead, Tenant: true, Shared: true}
	// The reads of the hub and the registry.
	NeedPublic = Need{Actions: model.ActionRead, Tenant: true, Public: true}
	// Clients look files up before they write them, also if they may read none.
	NeedLookup = Need{Actions: model.ActionRead | model.ActionWrite, Tenant: true}
	// Of the cluster.
	NeedMetrics = Need{Actions: model.ActionMetrics}
	NeedWatch   = Need{Actions: model.ActionMonitor}
	NeedManage  = Need{Actions: model.ActionManage, Audited: true}
	// Backups and links take the data of any tenant out of the cluster.
	NeedExport = Need{Actions: model.ActionManage, Also: model.FileActions | model.ActionAdmin, Audited: true}
	// The route for another cluster. The handler checks the tenant, which is in the body.
	NeedLink = Need{Actions: model.ActionLink}
)

// Paths reports whether the route is about files.
func (n Need) Paths() bool { return n.Tenant && n.Actions&model.FileActions != 0 }

// awaitOpen applies Config.AwaitOpen to the routes of all protocols, except for those that need no token.
func (c *Call) awaitOpen() error {
	wait := c.Env.Config.AwaitOpen
	needs := &c.Route.Needs
	if wait == nil || needs.Open {
		return nil
	}
	// The second argument marks the diagnostic routes, which an operator needs while there is no cluster or no master.
	return wait(c.Env.Base, *needs == NeedWatch || *needs == NeedMetrics || *needs == NeedToken ||
		*needs == NeedIdentity || c.Route.Pattern == BasePath+"/cluster/init")
}

// authorize identifies the caller, refuses a request that none of its grants can allow, and sets the tenant. From
// here on X-Tenant-ID is a tenant that the token allows, so no handler can use another one by mistake.
func (c *Call) authorize() error {
	if c.Route.Needs.Shared {
		return c.authorizeShared()
	}
	if c.Route.Needs.Form {
		if err := c.readForm(); err != nil {
			return err
		}
	}
	if c.Route.Credentials != nil {
		if err := c.Route.Credentials(c); err != nil {
			return c.Refuse(err, "unauthenticated")
		}
	}
	// On a node without tokens, every caller is Anonymous, which has all rights.
	c.Who = &model.Anonymous
	if tokens := c.Env.Config.Tokens; tokens != nil {
		if c.Route.Needs.Open {
			c.Who = nil
			return nil
		}
		if c.Route.Needs.Public {
			c.allowOtherSites()
			if c.Headers.Authorization == nil {
				return c.admitVisitor()
			}
		}
		who, err := c.identify(tokens)
		if err != nil {
			c.Who = nil
			return c.Refuse(err, "unauthenticated")
		}
		c.Who = who
		if err := c.Route.Needs.Check(who); err != nil {
			return c.Refuse(err, "permission_denied")
		}
	}
	if !c.Route.Needs.Tenant {
		return nil
	}
	return c.ResolveTenant()
}

// identify reads the token of a request.
func (c *Call) identify(tokens backend.Tokens) (*model.Principal, error) {
	const op = "authenticate"
	if c.Headers.Authorization == nil {
		return nil, c.errNoToken()
	}
	var who *model.Principal
	var err error
	if token, found := c.bearer(); !found {
		err = model.Errorf(model.CodeUnauthenticated, op, "the Authorization header must be \"Bearer <token>\"")
	} else if who, err = tokens.Identify(token, c.Start); err == nil {
		c.recheck = tokenCheck(tokens, token, who)
	}
	// This is the local token, which makes the operator of a node an admin on that machine only. A relayed address
	// comes from a PROXY header, so it does not prove that the client is local.
	if err == nil && who.Source == model.SourceNode {
		if from := c.HTTP.RemoteIP(); c.conn.Relayed() || (!from.IsLoopback() && !from.Equal(c.HTTP.LocalIP())) {
			err = model.Errorf(model.CodeUnauthenticated, op, "the local token is valid only on the node's machine; "+
				"create a token there with 'tiercel access token create'")
		}
	}
	if err != nil {
		c.HTTP.Response.Header.Set("WWW-Authenticate", `Bearer realm="tiercel", error="invalid_token"`)
		return nil, err
	}
	return who, nil
}

// errNoToken returns the error for a request without a token, and sets its challenge.
func (c *Call) errNoToken() error {
	c.HTTP.Response.Header.Set("WWW-Authenticate", `Bearer realm="tiercel"`)
	return model.Errorf(model.CodeUnauthenticated, "authenticate",
		"a token is needed; send it as \"Authorization: Bearer <token>\" (tiercel login, or TIERCEL_TOKEN)")
}

func (c *Call) bearer() (token string, found bool) {
	scheme, secret, _ := bytes.Cut(c.Headers.Authorization, []byte(" "))
	return string(parse.TrimOWS(secret)), parse.EqualFold(scheme, "bearer")
}

// Check returns why a caller may not use a route that needs n; nil if it may.
func (n Need) Check(who *model.Principal) error {
	if n.Open || n.Anybody || n.Public {
		return nil
	}
	if n.Also != 0 {
		all := &access.Request{Who: who, Path: "/", Actions: n.Actions | n.Also}
		return access.Decide(all).Err(all)
	}
	// Try each bit of Actions: one action, granted on any path, is enough here. The denial is for the lowest bit.
	r := access.Request{Who: who, Path: "/", Scope: access.Somewhere}
	for r.Actions = 1; r.Actions <= n.Actions; r.Actions <<= 1 {
		if r.Actions&n.Actions != 0 && access.Decide(&r).Allowed {
			return nil
		}
	}
	return access.Denied(n.Actions&-n.Actions, "%s has no grant of %s", access.Holder(who),
		strings.Join(n.Actions.Names(), " or "))
}

// ResolveTenant checks the request's tenant against its token, and sets the tenant to use.
func (c *Call) ResolveTenant() error {
	// Cluster means that the principal is an operator, which belongs to no tenant.
	if c.Headers.Tenant == nil && c.Who.Cluster() {
		return nil // the default tenant
	}
	named := ""
	if c.Headers.Tenant != nil {
		var err error
		if named, err = parse.Tenant(c.Headers.Tenant); err != nil {
			return err
		}
	}
	tenant, err := c.Who.TenantFor(named)
	if err != nil {
		// A caller who names another tenant gets not_found, and does not learn whether it exists.
		return c.Refuse(err, "not_found")
	}
	c.Headers.Tenant = append([]byte(nil), tenant...)
	return nil
}

// Refuse counts a refusal and reports it to Config.Refused. The body of a refused request is not read.
func (c *Call) Refuse(err error, reason string) error {
	c.Env.Meters.RefusedRequests.WithLabelValues(reason).Inc()
	c.reportRefusal(err)
	// The request has a body. Close the connection, because reusing it would mean reading that body first.
	if c.Headers.TransferEncoding != nil ||
		(len(c.Headers.ContentLength) > 0 && string(c.Headers.ContentLength) != "0") {
		c.closeAfter()
	}
	return err
}
