package request

import (
	"regexp"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/backend"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
)

// MaxAuditedBodyBytes limits the part of a request's body that is logged.
const MaxAuditedBodyBytes = 2 << 10

// auditedParameters are the query parameters whose values are logged. Other values could be secrets.
var auditedParameters = []string{"dry_run", "force", "version", ParamBypass}

// secretForm matches a token, alone or within a text.
var secretForm = regexp.MustCompile(model.TokenPrefix + `[A-Za-z0-9_-]{8,}`)

// WithoutSecrets returns a text of a request for the log, with every token in it masked.
func WithoutSecrets(text []byte) string {
	return secretForm.ReplaceAllString(strings.ToValidUTF8(string(text), "\ufffd"), model.TokenPrefix+"…")
}

// subject returns the path and query for the log. Tokens are masked even if they are percent-encoded.
func (c *Call) subject() string {
	said := WithoutSecrets(c.Path)
	if plain, ok := parse.DecodeParameter(c.Path); ok && secretForm.MatchString(plain) {
		said = WithoutSecrets([]byte(plain))
	}
	params, err := parse.Query(c.Query)
	if err != nil {
		return said + "?…"
	}
	for i, p := range params {
		said += string("?&"[min(i, 1)])
		if slices.Contains(auditedParameters, p.Key) {
			said += p.Key + "=" + WithoutSecrets([]byte(parse.Clip(p.Value)))
		} else {
			said += "…"
		}
	}
	return said
}

// audit reports the call to Config.Audit if it was a management action. It is called after the answer; a streamed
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
	if !c.Route.Needs.Audited && c.AuditDetail == "" {
		if bypass, err := c.BypassesGovernance(); !bypass || err != nil {
			return nil
		}
	}
	a := c.AuditAction()
	a.Subject, a.Outcome, a.Status = c.subject(), backend.Done, c.HTTP.Response.StatusCode()
	a.Detail = WithoutSecrets([]byte(c.AuditDetail))
	if len(c.auditBody) > 0 {
		a.Body = WithoutSecrets(c.auditBody[:min(len(c.auditBody), MaxAuditedBodyBytes)])
	}
	if c.Failed != "" {
		a.Outcome = string(c.Failed)
	}
	return a
}

// AuditAction returns the part of an Action that is known before the answer: caller and route.
func (c *Call) AuditAction() *backend.Action {
	a := &backend.Action{
		At: c.Start.UTC(), RequestID: WithoutSecrets(c.RequestID), Method: c.Route.Method,
		Route: PlainPattern(c.Route.Pattern),
	}
	if c.Who != nil {
		a.Name, a.Role, a.Tenant = c.Who.Name, c.Who.Role, c.Who.Tenant
	}
	if remote := c.HTTP.RemoteAddr(); remote != nil {
		a.Remote = remote.String()
	}
	return a
}

// reportRefusal reports a call whose caller is refused to Config.Refused, unless audit reports it. It repeats nothing
// of the request but its id, so that a refused caller cannot choose what is logged.
func (c *Call) reportRefusal(err error) {
	if c.Env.Config.Refused == nil || c.Who != nil && c.Route.Needs.Audited {
		return
	}
	e := render.ClientError(err)
	a := c.AuditAction()
	a.Outcome, a.Status, a.Detail = string(e.Code), render.Statuses[e.Code].Code, WithoutSecrets([]byte(e.Message))
	c.Env.Config.Refused(*a)
}

// ParamBypass asks to override a governance retention. An admin's request that has it goes into the audit log.
const ParamBypass = "bypass_governance"

// BypassesGovernance reports whether the request overrides a governance retention. It rejects callers but admins.
func (c *Call) BypassesGovernance() (bool, error) {
	bypass, err := parse.HasFlag(c.Query, ParamBypass)
	if !bypass || err != nil {
		return false, err
	}
	return true, Need{Role: model.RoleAdmin}.Check(c.Who)
}
