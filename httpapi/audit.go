package httpapi

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/model"
)

// maxAuditedBodyBytes limits the part of a request's body that is logged.
const maxAuditedBodyBytes = 2 << 10

// Action is a line of the audit log: a management action with its caller and outcome, or a request whose caller was
// refused. These are two logs (Config.Audit and Config.Refused), so that refused callers cannot flood the log of
// actions.
type Action struct {
	At        time.Time `json:"at"`
	Node      string    `json:"node,omitempty"` // whose log it is
	RequestID string    `json:"request_id,omitempty"`
	// its name; "anybody" without authentication, empty if the request had no known token
	Name    string     `json:"token,omitempty"`
	Role    model.Role `json:"role,omitempty"`
	Tenant  string     `json:"tenant,omitempty"` // empty: bound to the cluster
	Remote  string     `json:"remote,omitempty"` // host:port of the sender
	Method  string     `json:"method,omitempty"`
	Route   string     `json:"route"`             // as the API documents it; of a node's own actions: their name
	Subject string     `json:"subject,omitempty"` // path and query, with secrets masked
	Body    string     `json:"body,omitempty"`    // the start of a JSON body
	Outcome string     `json:"outcome"`           // done, or the error code
	Status  int        `json:"status,omitempty"`
	Detail  string     `json:"detail,omitempty"`
	// In a summary line, Repeated counts the similar refusals from At to Until.
	Repeated int64     `json:"repeated,omitempty"`
	Until    time.Time `json:"until,omitzero"`
}

// auditedParameters are the query parameters whose values are logged. Other values could be secrets.
var auditedParameters = []string{"dry_run", "force", "version", paramBypass}

// secretForm matches a token, alone or within a text.
var secretForm = regexp.MustCompile(model.TokenPrefix + `[A-Za-z0-9_-]{8,}`)

// withoutSecrets returns a text of a request for the log, with every token in it masked.
func withoutSecrets(text []byte) string {
	return secretForm.ReplaceAllString(strings.ToValidUTF8(string(text), "\ufffd"), model.TokenPrefix+"…")
}

// subject returns the path and query for the log. Tokens are masked even if they are percent-encoded.
func (c *call) subject() string {
	said := withoutSecrets(c.path)
	if plain, ok := decodeParameter(c.path); ok && secretForm.MatchString(plain) {
		said = withoutSecrets([]byte(plain))
	}
	params, err := parseQuery(c.query)
	if err != nil {
		return said + "?…"
	}
	for i, p := range params {
		said += string("?&"[min(i, 1)])
		if slices.Contains(auditedParameters, p.key) {
			said += p.key + "=" + withoutSecrets([]byte(clip(p.value)))
		} else {
			said += "…"
		}
	}
	return said
}

// Done is the outcome of an action that was not refused and did not fail.
const Done = "done"

// audit reports the call to Config.Audit if it was a management action. It is called after the answer; a streamed
// answer is reported at its end.
func (c *call) audit() {
	if c.streaming {
		return
	}
	if a := c.action(); a != nil {
		c.s.cfg.Audit(*a)
	}
}

// action returns the audit line of a call, or nil if it is not audited.
func (c *call) action() *Action {
	if c.s.cfg.Audit == nil || c.who == nil || c.withdrawn {
		return nil
	}
	if !c.route.needs.audited {
		if bypass, err := c.bypassesGovernance(); !bypass || err != nil {
			return nil
		}
	}
	a := c.auditAction()
	a.Subject, a.Outcome, a.Status = c.subject(), Done, c.ctx.Response.StatusCode()
	if len(c.auditBody) > 0 {
		a.Body = withoutSecrets(c.auditBody[:min(len(c.auditBody), maxAuditedBodyBytes)])
	}
	if c.failed != "" {
		a.Outcome = string(c.failed)
	}
	return a
}

// auditAction returns the part of an Action that is known before the answer: caller and route.
func (c *call) auditAction() *Action {
	a := &Action{
		At: c.start.UTC(), RequestID: withoutSecrets(c.id), Method: c.route.method,
		Route: plainPattern(c.route.pattern),
	}
	if c.who != nil {
		a.Name, a.Role, a.Tenant = c.who.Name, c.who.Role, c.who.Tenant
	}
	if remote := c.ctx.RemoteAddr(); remote != nil {
		a.Remote = remote.String()
	}
	return a
}

// reportRefusal reports a call whose caller is refused to Config.Refused, unless audit reports it. It repeats nothing
// of the request but its id, so that a refused caller cannot choose what is logged.
func (c *call) reportRefusal(err error) {
	if c.s.cfg.Refused == nil || c.who != nil && c.route.needs.audited {
		return
	}
	e := clientError(err)
	a := c.auditAction()
	a.Outcome, a.Status, a.Detail = string(e.Code), statuses[e.Code].status, withoutSecrets([]byte(e.Message))
	c.s.cfg.Refused(*a)
}
