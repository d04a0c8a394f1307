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
		a.Principal, a.Role, a.Tenant, a.Operator = who.Name, string(who.Role), who.Tenant, IsOperator(who)
		a.Name, a.Source, a.Identity = cmp.Or(who.Credential, who.Name), string(who.Source), who.Subject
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
