package s3

import (
	"fmt"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/backend"
	"tiercel/messages"
)

// This file decides who may bypass a governance retention, and audits each bypass.

const (
	bypassGovernance = "BypassGovernanceRetention"
	// metaAdminPolicy is set in the record of a bucket whose policy was stored by an admin. Only such a policy can
	// allow a bypass. Otherwise a read-write key, which may change the policy, could allow it to itself.
	metaAdminPolicy model.SystemKey = model.MetaHidden + "adminpolicy"
)

func (r *request) isAdmin() bool { return r.Who != nil && r.Who.Role == model.RoleAdmin }

// bypasses reports whether the request asks to bypass the governance retention of an object, and may. Without the
// permission the header has no effect: tools send it with every delete.
func (r *request) bypasses(o *object) bool {
	if r.Who == nil || !strings.EqualFold(r.field("x-amz-bypass-governance-retention"), "true") {
		return false
	}
	granted, err := r.applyPolicy(bypassGovernance, "", o)
	return err == nil && (r.isAdmin() || granted && r.record.setting(metaAdminPolicy) != "")
}

// changeVersion applies a change, and audits it if it bypasses governance. It is safe for concurrent use.
func (r *request) changeVersion(change *messages.ChangeVersion) (*messages.CommandResult, error) {
	result, err := r.Store.ChangeVersion(r.ctx, change)
	// Missing versions are left out: one request can name a thousand of them, and would flood the log.
	if change.BypassGovernance && r.Audit != nil && !isNotFound(err) {
		outcome := backend.Done
		if err != nil {
			outcome = string(model.CodeOf(err))
		}
		r.Audit(backend.Action{
			At: time.Now().UTC(), RequestID: r.front.ID(), Name: r.Who.Name, Role: r.Who.Role, Tenant: r.Tenant,
			Remote: r.http.RemoteAddr().String(), Method: r.method, Route: "s3", Outcome: outcome,
			Subject: fmt.Sprintf("%s?version=%d&bypass_governance=true", change.Path, change.VersionId),
			Detail:  r.op.name,
		})
	}
	return result, err
}
