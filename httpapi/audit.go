package httpapi

import (
	"slices"
	"strings"

	"tiercel/httpapi/api"
	"tiercel/httpapi/request"
)

// auditKinds has the kind of audit record for the routes below BasePath for which Need.Audited does not decide it.
// AuditData means that the call itself gets no record: data access is recorded where it is authorized, and only under
// an audit rule. A request about releases is routine, because the catalog records what it changes.
var auditKinds = map[string]string{
	"PUT /versioning": api.AuditChange, "PUT /lock": api.AuditChange, "POST /buckets": api.AuditChange,
	"PUT /lifecycle": api.AuditChange, "DELETE /lifecycle": api.AuditChange,
	"PUT /encoding": api.AuditChange, "DELETE /encoding": api.AuditChange,
	"PUT /feeds": api.AuditChange, "DELETE /feeds": api.AuditChange,
	"POST /releases": api.AuditRoutine, "DELETE /releases": api.AuditRoutine,
	"POST /releases/activate": api.AuditRoutine, "POST /releases/keep": api.AuditRoutine,
	"POST /releases/tags": api.AuditRoutine, "DELETE /releases/tags": api.AuditRoutine,
	"POST /releases/branches": api.AuditRoutine, "DELETE /releases/branches": api.AuditRoutine,
	"GET /cluster/backup": api.AuditChange,
	"POST /share-links":   api.AuditChange, // it stores nothing, so this record is the only trace of a link

	"PUT /files/{path:*}": api.AuditData, "DELETE /files/{path:*}": api.AuditData, "POST /download": api.AuditData,
	"POST /move": api.AuditData, "POST /copy": api.AuditData,
	"POST /retier": api.AuditData, "POST /rollback": api.AuditData,
	"POST /releases/staging": api.AuditData, "DELETE /releases/staging": api.AuditData,
	"POST /releases/image":  api.AuditData,
	"POST /releases/leases": api.AuditData, "DELETE /releases/leases": api.AuditData,
	"POST /uploads": api.AuditData, "PUT /uploads/{id}": api.AuditData, "DELETE /uploads/{id}": api.AuditData,
	"POST /uploads/{id}/complete": api.AuditData,
	"POST /batch":                 api.AuditData, "POST /batch/stat": api.AuditData, "POST /batch/read": api.AuditData,
	"POST /cluster/link-calls":   api.AuditData, // links.Audit finds the changes in a call
	"POST /cluster/backup-calls": api.AuditData, // likewise
}

// auditKind returns the kind of record that each call of a route gets, or "". A mutating route that is not classified
// counts as a change, and fails a test.
func auditKind(method, pattern string, needs request.Need) (kind string, classified bool) {
	reads := method == "GET" || method == "HEAD"
	switch listed := auditKinds[method+" "+strings.TrimPrefix(pattern, request.BasePath)]; {
	case listed == api.AuditData:
		return "", true
	case listed != "":
		return listed, true
	// Need.Audited marks a management route. Any other route that mutates must be listed in auditKinds.
	case !reads:
		return api.AuditChange, needs.Audited
	case needs.Audited:
		return api.AuditRoutine, true
	}
	return "", true
}

// revokes reports whether a route only removes credentials. Such a route works even if the caller has used up its
// allowance of audit records. A credential can be removed only once, and its creation has counted against an allowance.
// POST /access/revoke can also succeed without removing any, so its handler limits those records itself.
func revokes(method, pattern string) bool {
	return slices.Contains([]string{
		"DELETE /tokens/{name}", "DELETE /keys/{name}", "DELETE /principals/{name}", "DELETE /issuers/{name}",
		"DELETE /cluster/join-tokens/{name}", "POST /access/revoke", "DELETE /personal/tokens/{name}",
		"DELETE /personal/keys/{name}",
	}, method+" "+strings.TrimPrefix(pattern, request.BasePath))
}
