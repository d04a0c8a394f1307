package backend

import (
	"time"

	"tiercel/cluster/model"
)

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

// Done is the outcome of an action that was not refused and did not fail.
const Done = "done"
