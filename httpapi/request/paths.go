package request

import (
	"crypto/sha256"
	"encoding/base64"
	"strconv"

	"tiercel/cluster/access"
	"tiercel/cluster/access/policy"
	"tiercel/cluster/model"
	"tiercel/httpapi/backend"
	"tiercel/internal/trust/permit"
)

// decisions is what a call remembers between its access decisions.
type decisions struct {
	made     bool // the handler has asked for one
	refused  bool // a refusal has been reported
	byGrant  bool // no repository counts as public
	loaded   bool // policies and err are set
	policies map[string]*policy.Policy
	err      error
}

// Authorize returns an error unless the caller may do op with a file, or with the paths that begin with a prefix. It
// records the decision if an audit rule covers it. A handler calls it before it touches them.
func (c *Call) Authorize(op *access.Operation, scope access.Scope, path string) error {
	_, err := c.Permit(op, scope, path)
	return err
}

// Permit is Authorize for a handler that reads, copies or moves the content, which it can do only with the result.
func (c *Call) Permit(op *access.Operation, scope access.Scope, path string) (p permit.Permit, err error) {
	r, d, err := c.Decide(op, scope, path)
	// This precedes the audit record of the use, so that a caller without a token cannot choose what is logged.
	if err == nil && c.visitor && !d.Allowed {
		return p, c.refuseVisitor()
	}
	if err == nil {
		p, err = c.issue(op, &r, d)
	}
	switch {
	case err != nil || d.Allowed:
		return p, err
	case scope == access.File && !d.Explicit && op.Actions&^access.MoveFrom.Actions == 0 &&
		c.May(op, access.Somewhere, path+"/"):
		// The caller lacks only a grant to read or delete this file, and has one somewhere below path+"/". Clients try
		// a name as a file before they take it for a directory, so answer not_found. As in listings, such a file is not
		// visible.
		return p, model.Errorf(model.CodeNotFound, "authorize", "there is no file at this path within your grants")
	case c.decisions.refused: // a batch is reported once
		return p, d.Err(&r)
	}
	c.decisions.refused = true
	return p, c.Refuse(d.Err(&r), "permission_denied")
}

// Allows is Authorize for an item that the response leaves out if it is denied. It reports no refusal.
func (c *Call) Allows(op *access.Operation, scope access.Scope, path string) (bool, error) {
	r, d, err := c.Decide(op, scope, path)
	if err == nil {
		_, err = c.issue(op, &r, d)
	}
	return d.Allowed && err == nil, err
}

// PermitWithin returns the right to copy any file of a directory, or nil if the caller lacks it. Each file is recorded
// when it is used.
func (c *Call) PermitWithin(dir string) *permit.Tree {
	// After an error the decision is a denial, for which Defer returns nil.
	r, d, _ := c.Decide(access.CopyFrom, access.Tree, dir)
	return c.Env.Uses().Defer(useOf(access.CopyFrom, &r, d), *c.AuditAction())
}

// AuthorizeExport returns an error unless the caller may read the content of all tenants by its place in a volume. It
// records a read of every watched prefix.
func (c *Call) AuthorizeExport() error {
	if err := NeedExport.Check(c.Who); err != nil || c.Env.Config.WatchedPrefixes == nil {
		return err
	}
	return c.Env.exports.Record(c.Env.Uses(), c.Env.Config.WatchedPrefixes(), *c.AuditAction())
}

// issue records a decision, and returns its permit.
func (c *Call) issue(op *access.Operation, r *access.Request, d access.Decision) (permit.Permit, error) {
	if c.expecting && d.Allowed { // the handler decides again
		return permit.Permit{}, nil
	}
	return c.Env.Uses().Issue(useOf(op, r, d), func() backend.Action { return *c.AuditAction() })
}

// useOf describes a decision. It gives no content for a path among the stored files of releases, because grants and
// policies are about the paths that users see.
func useOf(op *access.Operation, r *access.Request, d access.Decision) permit.Use {
	return permit.Use{
		Tenant: r.Tenant, Path: r.Path, Tree: r.Scope == access.Tree, Actions: op.Actions, Allowed: d.Allowed,
		// Somewhere says only that some path below is allowed, so it permits no content either.
		Content: op.UsesContent() && r.Scope != access.Somewhere && !model.InReleasesDir(r.Path),
	}
}

// Uses returns the log of watched access.
func (s *Env) Uses() permit.Log {
	return permit.Log{Watched: s.Config.Watched, Admit: s.Config.AdmitAudit, Write: s.Config.Audit}
}

// May is for choosing what a response shows. It records nothing, and gives no access to content.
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
	r.PublicRepositories = c.Route.Needs.Public && !c.decisions.byGrant
	if r.Policies, err = c.bucketPolicies(); err != nil {
		return r, d, err
	}
	// Only the conditions of policies ask for facts about the request, such as its source address.
	if len(r.Policies) > 0 {
		r.Fact = c.Fact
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
	d := &c.decisions
	cfg := &c.Env.Config
	if !d.loaded && cfg.Tokens != nil && cfg.Policies != nil {
		d.policies, d.err = cfg.Policies.All(c.SharedContext(&c.Env.Gets, cfg.RequestTimeout), c.Tenant())
		d.loaded = true
	}
	return d.policies, d.err
}

// Fact returns the condition keys that describe the connection and the client.
func (c *Call) Fact(key string) (value string, ok bool) {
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
	owner := sha256.Sum256([]byte(c.Who.Tenant + "\x00" + c.principal))
	sum := sha256.Sum256([]byte(key))
	return base64.RawURLEncoding.EncodeToString(owner[:12]) + " " + base64.RawURLEncoding.EncodeToString(sum[:15])
}
