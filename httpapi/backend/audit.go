package backend

import (
	"cmp"
	"context"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

// Action is a record of the audit log.
type Action = api.AuditRecord

// Done is the outcome of an action that has succeeded.
const Done = api.AuditDone

// By returns a record with its time and its caller. who is nil for an unknown caller.
func By(a Action, who *model.Principal, at time.Time) Action {
	a.At = at.UTC()
	if who != nil {
		a.Principal = who.Name
		a.Role = string(who.Role)
		a.Tenant = who.Tenant
		a.Operator = IsOperator(who)
		a.Name = cmp.Or(who.Credential, who.Name)
		a.Source = string(who.Source)
		a.Identity = who.Subject
		a.CreatedBy = who.CreatedBy
	}
	return a
}

// Watched returns the actions that audit rules record on a path, or with tree on any path that begins with it.
type Watched func(tenant, path string, tree bool) model.Actions

// IsOperator reports whether the records and audit rules of a principal are those of the operator.
func IsOperator(who *model.Principal) bool { return access.Holds(who, model.ActionManage) }

// AuditSearch searches the audit logs of all nodes.
type AuditSearch func(context.Context, api.AuditQuery) (api.AuditPage, error)
