package s3

import (
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file decides who may bypass a governance retention, and audits each bypass.

const bypassGovernance = "BypassGovernanceRetention"

// Bypass is a change of one version that overrides its governance retention, if it has one.
type Bypass struct {
	Who                                  *model.Principal
	Tenant, Path                         string
	Version                              uint64
	Operation, Method, RequestID, Remote string
	Err                                  error // nil if the change was applied
}

func (r *request) isAdmin() bool { return r.Who != nil && r.Who.Role == model.RoleAdmin }

// bypasses reports whether the request asks to bypass the governance retention of an object, and may. Without the
// permission the header has no effect: tools send it with every delete.
func (r *request) bypasses(o *object) bool {
	if r.Who == nil || !strings.EqualFold(r.field("x-amz-bypass-governance-retention"), "true") {
		return false
	}
	granted, err := r.applyPolicy(bypassGovernance, "", o)
	return err == nil && (r.isAdmin() || granted && r.record.row.GetPolicyByAdmin())
}

// changeVersion applies a change, and audits it if it bypasses governance. It is safe for concurrent use.
func (r *request) changeVersion(change *messages.ChangeVersion) (*messages.CommandResult, error) {
	result, err := r.Store.ChangeVersion(r.ctx, change)
	// Missing versions are left out: one request can name a thousand of them, and would flood the log.
	if change.BypassGovernance && r.Audit != nil && !isNotFound(err) {
		r.Audit(Bypass{
			Who: r.Who, Tenant: r.Tenant, Path: change.Path, Version: change.VersionId, Operation: r.op.name,
			Method: r.method, RequestID: r.front.ID(), Remote: r.http.RemoteAddr().String(), Err: err,
		})
	}
	return result, err
}
