package request

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/url"
	"slices"
	"strings"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
)

// auditedParameters are the query parameters whose values are logged. Other values could be secrets.
var auditedParameters = []string{"dry_run", "force", "version", ParamBypass, "prefix", "directory", "name", "tenant"}

// WithoutSecrets is access.ForLog for a short text.
func WithoutSecrets(text []byte) string { return access.ForLog(string(text), maxLoggedBytes) }

// maxLoggedBytes limits a path, a parameter or a message. Every valid path fits.
const maxLoggedBytes = len(FilesPrefix) + model.MaxStoredPathBytes

// subject returns the decoded path and query for the log.
func (c *Call) subject() string {
	path := string(c.Path)
	if plain, err := url.PathUnescape(path); err == nil {
		path = plain
	}
	said := access.ForLog(path, maxLoggedBytes)
	params, err := parse.Query(c.Query)
	if err != nil {
		return said + "?…"
	}
	const maxParams = 16 // no route takes more
	for i, p := range params[:min(len(params), maxParams)] {
		said += string("?&"[min(i, 1)])
		if slices.Contains(auditedParameters, p.Key) {
			said += p.Key + "=" + access.ForLog(p.Value, maxLoggedBytes)
		} else {
			said += "…"
		}
	}
	return said
}

// audit reports the call to Config.Audit if its route is audited. It is called after the answer; a streamed
// answer is reported at its end.
func (c *Call) audit() {
	if c.Streaming {
		return
	}
	if a := c.Action(); a != nil {
		c.Env.Config.Audit(*a)
	}
}

// Action returns the audit line of a call, or nil if it is not audited.
func (c *Call) Action() *backend.Action {
	if c.Env.Config.Audit == nil || c.Who == nil || c.withdrawn {
		return nil
	}
	kind := c.Route.Audit
	if kind == "" && c.bypassed {
		kind = api.AuditChange
	}
	if kind == "" {
		return nil
	}
	a := c.AuditAction()
	a.Kind, a.Subject, a.Status = kind, c.subject(), c.HTTP.Response.StatusCode()
	a.Outcome, a.Detail = cmp.Or(string(c.Failed), backend.Done), access.ForLog(c.AuditDetail, MaxJSONBytes)
	if dry, _ := parse.HasFlag(c.Query, "dry_run"); dry { // a route without this parameter has rejected it
		a.Kind = api.AuditRoutine
	}
	body, named := canonicalJSON(c.auditBody)
	a.Body = access.ForLog(body, MaxJSONBytes)
	if a.Operator && (a.Affected == "" || c.AuditTenant != "") && !strings.HasPrefix(a.Route, BasePath+"/cluster/") {
		named = cmp.Or(c.AuditTenant, named, c.Params["tenant"])
		if model.CheckTenant(named) == nil {
			a.Affected = named
		}
	}
	return a
}

// OmitAuditBody keeps the JSON body that was read out of the audit log.
func (c *Call) OmitAuditBody() { c.auditBody = nil }

// canonicalJSON returns a body without white space and needless escapes, and its field "tenant".
func canonicalJSON(body []byte) (text, tenant string) {
	var fields map[string]any
	var plain strings.Builder
	in, out := json.NewDecoder(bytes.NewReader(body)), json.NewEncoder(&plain)
	in.UseNumber()
	out.SetEscapeHTML(false)
	if in.Decode(&fields) != nil || out.Encode(fields) != nil {
		return string(body), ""
	}
	tenant, _ = fields["tenant"].(string)
	if plain.Len() > MaxJSONBytes { // a few characters grow
		return string(body), tenant
	}
	return strings.TrimSpace(plain.String()), tenant
}

// AuditAction returns the part of an Action that is known before the answer: caller and route.
func (c *Call) AuditAction() *backend.Action {
	a := new(backend.By(backend.Action{
		RequestID: WithoutSecrets(c.RequestID), Method: c.Route.Method,
		Route: PlainPattern(c.Route.Pattern),
	}, c.Who, c.Start))
	a.Affected = a.Tenant
	if c.Who != nil && c.Route.Needs.Paths() {
		a.Affected = cmp.Or(a.Tenant, model.DefaultTenant)
		if a.Operator && model.CheckTenant(c.Tenant()) == nil {
			a.Affected = c.Tenant()
		}
	}
	if remote := c.HTTP.RemoteAddr(); remote != nil {
		a.Remote = remote.String()
	}
	return a
}

// AuditAccess records a decision about a path, or about the tree that begins with it, if an audit rule covers it.
func (c *Call) AuditAccess(actions model.Actions, path string, tree, allowed bool) {
	cfg := &c.Env.Config
	if cfg.Watched == nil || c.expecting && allowed { // the handler decides again
		return
	}
	if cfg.Watched(c.Tenant(), path, tree)&actions != 0 {
		cfg.Audit(backend.DataAccess(*c.AuditAction(), actions, strings.Clone(path), allowed))
	}
}

// reportRefusal reports a call whose caller is refused to Config.Refused, unless audit reports it. It repeats nothing
// of the request but its id, so that a refused caller cannot choose what is logged.
func (c *Call) reportRefusal(err error) {
	if c.Env.Config.Refused == nil || c.Who != nil && c.Route.Audit != "" {
		return
	}
	e := render.ClientError(err)
	a := c.AuditAction()
	a.Outcome, a.Status = string(e.Code), render.Statuses[e.Code].Code
	a.Detail = access.ForLog(e.Message, maxLoggedBytes)
	c.Env.Config.Refused(*a)
}

// ParamBypass asks to override a governance retention. A request that uses it goes into the audit log.
const ParamBypass = "bypass_governance"

// BypassesGovernance reports whether the request overrides a governance retention. It rejects callers but admins.
func (c *Call) BypassesGovernance() (bool, error) {
	bypass, err := parse.HasFlag(c.Query, ParamBypass)
	if !bypass || err != nil {
		return false, err
	}
	c.bypassed = true
	return true, NeedAdmin.Check(c.Who)
}
