package request

import (
	"crypto/sha256"
	"encoding/base64"
	"strconv"

	"tiercel/cluster/access"
	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
)

// decisions is what a call remembers between its access decisions.
type decisions struct {
	made     bool // the handler has asked for one
	refused  bool // a refusal has been reported
	loaded   bool // policies and err are set
	policies map[string]*policy.Policy
	err      error
}

// Authorize returns an error unless the caller may do op with a file, or with the paths that begin with a prefix. A
// handler calls it before it touches them.
func (c *Call) Authorize(op *access.Operation, scope access.Scope, path string) error {
	r, d, err := c.Decide(op, scope, path)
	if err == nil {
		err = c.AuditAccess(op.Actions, path, scope == access.Tree, d.Allowed)
	}
	switch {
	case err != nil || d.Allowed:
		return err
	case scope == access.File && !d.Explicit && op.Actions&^access.MoveFrom.Actions == 0 &&
		c.May(op, access.Somewhere, path+"/"):
		// Clients try a name as a file before they take it for a directory. As in listings, such a file is not visible.
		return model.Errorf(model.CodeNotFound, "authorize", "there is no file at this path within your grants")
	case c.decisions.refused: // a batch is reported once
		return d.Err(&r)
	}
	c.decisions.refused = true
	return c.Refuse(d.Err(&r), "permission_denied")
}

// May is Authorize for choosing what a response shows. It reports no refusal.
func (c *Call) May(op *access.Operation, scope access.Scope, path string) bool {
	_, d, _ := c.Decide(op, scope, path)
	return d.Allowed
}

// Decide asks access.Decide. It fails, and allows nothing, if the bucket policies cannot be read.
func (c *Call) Decide(
	op *access.Operation, scope access.Scope, path string,
) (r access.Request, d access.Decision, err error) {
	c.decisions.made = true
	r = access.Request{Who: c.Who, Tenant: c.Tenant(), Actions: op.Actions, Like: &op.Like, Path: path, Scope: scope}
	if r.Policies, err = c.bucketPolicies(); err != nil {
		return r, d, err
	}
	if len(r.Policies) > 0 {
		r.Fact = c.fact
	}
	d = access.Decide(&r)
	return r, d, nil
}

// DecideEach declares that the handler asks for a decision on each of its items, of which there may be none. If it
// succeeds, no later decision of the call fails.
func (c *Call) DecideEach() error {
	c.decisions.made = true
	_, err := c.bucketPolicies()
	return err
}

// bucketPolicies returns those of the request's tenant. A node without authentication has none.
func (c *Call) bucketPolicies() (map[string]*policy.Policy, error) {
	d, cfg := &c.decisions, &c.Env.Config
	if !d.loaded && cfg.Tokens != nil && cfg.Policies != nil {
		d.policies, d.err = cfg.Policies.All(c.SharedContext(&c.Env.Gets, cfg.RequestTimeout), c.Tenant())
		d.loaded = true
	}
	return d.policies, d.err
}

// fact returns the condition keys that describe the connection and the client.
func (c *Call) fact(key string) (value string, ok bool) {
	switch key {
	case policy.KeySourceIP:
		value = c.HTTP.RemoteIP().String()
	case policy.KeySecureTransport:
		value = strconv.FormatBool(c.HTTP.IsTLS())
	case policy.KeyReferer:
		value = string(c.HTTP.Referer())
	case policy.KeyUserAgent:
		value = string(c.HTTP.UserAgent())
	}
	return value, value != ""
}

// checkDecided withdraws the response of a route for files whose handler has asked for no decision.
func (c *Call) checkDecided() error {
	if c.decisions.made || !c.Route.Needs.Paths() {
		return nil
	}
	c.HTTP.Response.Reset()
	return model.Errorf(model.CodeInternal, "authorize", "the handler has not authorized its paths")
}

// hideOthers removes the names from an error that tells of a publish in a directory that the caller may not read.
func (c *Call) hideOthers(e *model.Error) *model.Error {
	const busy = "directory_busy"
	if e.Details[model.DetailReason] != busy || c.May(access.Inspect, access.Tree, e.Details["directory"]) {
		return e
	}
	return model.Errorf(e.Code, "", "another release is being published or activated; try again").
		With(model.DetailReason, busy)
}

// OwnKey returns the form in which an idempotency key names an upload. A principal that cannot write everywhere has
// separate keys, so that it can neither probe nor occupy those of others.
func (c *Call) OwnKey(key string) string {
	if key == "" || access.Holds(c.Who, model.ActionWrite) {
		return key
	}
	sum := sha256.Sum256([]byte(c.Who.Tenant + "\x00" + c.Who.Name + "\x00" + key))
	return base64.RawURLEncoding.EncodeToString(sum[:18])
}

// HeldKey returns the form in which the catalog remembers an idempotency key: hashes of the principal and of the key,
// separated by a space. The catalog limits the keys of each principal by the first.
func (c *Call) HeldKey(key string) string {
	if key == "" || c.principal == "" {
		return key
	}
	owner, sum := sha256.Sum256([]byte(c.Who.Tenant+"\x00"+c.principal)), sha256.Sum256([]byte(key))
	return base64.RawURLEncoding.EncodeToString(owner[:12]) + " " + base64.RawURLEncoding.EncodeToString(sum[:15])
}
