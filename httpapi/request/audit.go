package request

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/url"
	"slices"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/internal/trust/audit"
)

// auditedParameters are the query parameters whose values are logged. Other values could be secrets.
var auditedParameters = []string{
	"dry_run", "force", "risk_quorum", "version", ParamBypass, "prefix", "directory", "name", "tenant",
}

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
	// reportRefusal records a caller who is not known. A request that has passed Expect is recorded when it is served.
	if c.Env.Config.Audit == nil || c.Who == nil || c.withdrawn {
		return nil
	}
	kind := c.Route.Audit
	// A bypass of a governance retention is recorded even on a route that is otherwise not audited.
	if kind == "" && c.bypassed {
		kind = api.AuditChange
	}
	if kind == "" {
		return nil
	}
	a := c.AuditAction()
	a.Kind = kind
	a.Subject = c.subject()
	a.Status = c.HTTP.Response.StatusCode()
	a.Outcome = cmp.Or(string(c.Failed), backend.Done)
	a.Detail = access.ForLog(c.AuditDetail, MaxJSONBytes)
	if c.AuditRoutine {
		a.Kind = api.AuditRoutine
	}
	if c.Failed != "" && c.session.Revoked() != nil { // the response is a refusal, but the command may be in the log
		a.Outcome = string(model.CodeOutcomeUnknown)
		a.Status = 0
	}
	a.Body = access.ForLog(string(c.auditBody), MaxJSONBytes)
	// Only an operator can act on a tenant other than its own. The name may come from the request, so it is validated.
	if a.Operator && c.AuditTenant != "" && model.CheckTenant(c.AuditTenant) == nil {
		a.Affected = c.AuditTenant
	}
	return a
}

// AdmitChange returns overloaded if the caller has used up its allowance of change records.
func (c *Call) AdmitChange() error {
	if c.Env.Config.AdmitAudit == nil {
		return nil
	}
	return c.Env.Config.AdmitAudit(*c.AuditAction())
}

// withAuthor makes the caller of an audited route the author of all changes that are made with ctx.
func (c *Call) withAuthor(ctx context.Context) context.Context {
	if c.Who == nil || c.Route.Audit == "" {
		return ctx
	}
	return audit.WithAuthor(ctx, *c.AuditAction())
}

// DryRun returns the query parameter dry_run, which the handler must then obey. A dry run sets AuditRoutine, so it is
// audited as routine and not as a change, and does not wait for the standby.
func (c *Call) DryRun() (_ bool, err error) {
	c.AuditRoutine, err = parse.HasFlag(c.Query, "dry_run")
	return c.AuditRoutine, err
}

// OmitAuditBody keeps the JSON body that was read out of the audit log.
func (c *Call) OmitAuditBody() { c.auditBody = nil }

// AuditDecoded records the value on which the handler acts, in place of the body that it was decoded from.
func (c *Call) AuditDecoded(value any) {
	if c.Route.Audit == "" {
		return
	}
	var text bytes.Buffer
	out := json.NewEncoder(&text)
	out.SetEscapeHTML(false)
	if out.Encode(value) == nil && text.Len() <= MaxJSONBytes { // a few characters grow, and a cut would hide fields
		c.auditBody = bytes.TrimSpace(text.Bytes())
	}
}

// AuditAction returns the part of an Action that is known before the answer: caller and route.
func (c *Call) AuditAction() *backend.Action {
	a := new(backend.By(backend.Action{
		RequestID: WithoutSecrets(c.RequestID), Method: c.Route.Method,
		Route: PlainPattern(c.Route.Pattern),
	}, c.Who, c.Start))
	a.Affected = a.Tenant
	// Affected is the tenant whose files the request concerns. An operator has no tenant, and may name one in a header.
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

// reportRefusal reports a call whose caller is refused to Config.Refused, unless audit reports it. It repeats nothing
// of the request but its id, so that a refused caller cannot choose what is logged.
func (c *Call) reportRefusal(err error) {
	if c.Env.Config.Refused == nil || (c.Who != nil && c.Route.Audit != "") {
		return
	}
	e := render.ClientError(err)
	a := c.AuditAction()
	a.Outcome = string(e.Code)
	a.Status = render.Statuses[e.Code].Code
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
	if err := NeedAdmin.Check(c.Who); err != nil {
		return true, err
	}
	return true, c.AdmitChange()
}
