package httpapi

// allowed says who may call a route, by the letters of the columns below.
//
//   - without a token
//     r w a  of a tenant: read-only, read-write, admin
//     R W A  of the cluster
//     l L    of the role link: of a tenant, of the cluster
var allowed = map[string]string{
	"GET /healthz": "-rwaRWA", "HEAD /healthz": "-rwaRWA", "GET /readyz": "-rwaRWA", "HEAD /readyz": "-rwaRWA",
	"GET /": "-rwaRWA",

	"GET /openapi.json": "rwaRWA", "GET /metrics": "RWA",

	"GET /api/v1/storage/files": "rwaRWA", "GET /api/v1/storage/files/{path}": "rwaRWA",
	"HEAD /api/v1/storage/files/{path}": "rwaRWA",
	"PUT /api/v1/storage/files/{path}":  "waWA", "DELETE /api/v1/storage/files/{path}": "waWA",
	"POST /api/v1/storage/download": "rwaRWA",
	"PUT /api/v1/storage/lock":      "waWA",
	"GET /api/v1/storage/versions":  "rwaRWA", "POST /api/v1/storage/rollback": "waWA",
	"GET /api/v1/storage/buckets": "rwaRWA", "POST /api/v1/storage/buckets": "waWA",
	"GET /api/v1/storage/versioning": "rwaRWA", "PUT /api/v1/storage/versioning": "waWA",
	"GET /api/v1/storage/feeds": "rwaRWA", "PUT /api/v1/storage/feeds": "waWA",
	"DELETE /api/v1/storage/feeds": "waWA", "GET /api/v1/storage/changes": "rwaRWA",
	"GET /api/v1/storage/lifecycle": "rwaRWA", "PUT /api/v1/storage/lifecycle": "waWA",
	"DELETE /api/v1/storage/lifecycle": "waWA", "GET /api/v1/storage/encoding": "rwaRWA",
	"PUT /api/v1/storage/encoding": "waWA", "DELETE /api/v1/storage/encoding": "waWA",
	"POST /api/v1/storage/move": "waWA", "POST /api/v1/storage/copy": "waWA",
	"POST /api/v1/storage/retier":  "waWA",
	"POST /api/v1/storage/uploads": "waWA", "GET /api/v1/storage/uploads": "rwaRWA",
	"GET /api/v1/storage/uploads/{id}": "rwaRWA", "PUT /api/v1/storage/uploads/{id}": "waWA",
	"DELETE /api/v1/storage/uploads/{id}": "waWA", "POST /api/v1/storage/uploads/{id}/complete": "waWA",
	"POST /api/v1/storage/batch/stat": "rwaRWA", "GET /batch.proto": "rwaRWA",
	"POST /api/v1/storage/batch": "waWA", "POST /api/v1/storage/batch/read": "rwaRWA",
	"GET /api/v1/storage/audit": "aA", "GET /api/v1/storage/audit/rules": "aA",
	"PUT /api/v1/storage/audit/rules": "aA", "DELETE /api/v1/storage/audit/rules": "aA",
	"GET /api/v1/storage/cluster/placement/explain": "rwaRWA", "GET /api/v1/storage/tiers": "rwaRWA",
	"GET /api/v1/storage/tiers/{id}/config": "rwaRWA",
	"GET /api/v1/storage/quotas":            "rwaRWA",

	"GET /api/v1/storage/releases": "rwaRWA", "GET /api/v1/storage/releases/diff": "rwaRWA",
	"POST /api/v1/storage/releases": "waWA", "DELETE /api/v1/storage/releases": "waWA",
	"POST /api/v1/storage/releases/activate": "waWA", "POST /api/v1/storage/releases/keep": "waWA",
	"POST /api/v1/storage/releases/branches": "waWA", "DELETE /api/v1/storage/releases/branches": "waWA",
	"POST /api/v1/storage/releases/tags": "waWA", "DELETE /api/v1/storage/releases/tags": "waWA",
	"GET /api/v1/storage/releases/staging":  "waWA",
	"POST /api/v1/storage/releases/staging": "waWA", "DELETE /api/v1/storage/releases/staging": "waWA",
	"GET /api/v1/storage/releases/image": "rwaRWA", "POST /api/v1/storage/releases/image": "rwaRWA",
	"POST /api/v1/storage/releases/leases": "rwaRWA", "DELETE /api/v1/storage/releases/leases": "rwaRWA",

	"GET /api/v1/storage/cluster/actors": "RWA",
	"GET /api/v1/storage/cluster/events": "RWA", "GET /api/v1/storage/cluster/history": "RWA",
	"GET /api/v1/storage/whoami": "rwaRWAlL",
	"GET /api/v1/storage/nodes":  "rwaRWA",

	"GET /api/v1/storage/cluster/status": "RWA", "GET /api/v1/storage/cluster/workers": "RWA",
	"GET /api/v1/storage/cluster/workers/{id}": "RWA",
	"GET /api/v1/storage/cluster/master":       "RWA", "GET /api/v1/storage/cluster/rebalance": "RWA",
	"GET /api/v1/storage/cluster/jobs":      "RWA",
	"GET /api/v1/storage/cluster/jobs/{id}": "RWA", "GET /api/v1/storage/cluster/replication": "RWA",
	"GET /api/v1/storage/cluster/config": "RWA",

	"POST /api/v1/storage/cluster/workers/{id}/disks": "A", "DELETE /api/v1/storage/cluster/disks/{id}": "A",
	"POST /api/v1/storage/cluster/disks/{id}/drain": "A", "DELETE /api/v1/storage/cluster/disks/{id}/drain": "A",
	"DELETE /api/v1/storage/cluster/workers/{id}": "A", "POST /api/v1/storage/cluster/workers/{id}/drain": "A",
	"DELETE /api/v1/storage/cluster/workers/{id}/drain": "A", "POST /api/v1/storage/cluster/master/promote": "A",
	"POST /api/v1/storage/cluster/hosts/{id}/drain": "A", "DELETE /api/v1/storage/cluster/hosts/{id}/drain": "A",
	"POST /api/v1/storage/cluster/hosts/{id}/maintenance": "A", "GET /api/v1/storage/cluster/maintenance": "RWA",
	"DELETE /api/v1/storage/cluster/hosts/{id}/maintenance": "A",

	"GET /api/v1/storage/webhooks": "A", "PUT /api/v1/storage/webhooks": "A", "DELETE /api/v1/storage/webhooks": "A",

	"POST /api/v1/storage/cluster/init": "A", "GET /startedz": "-rwaRWA", "HEAD /startedz": "-rwaRWA",
	"POST /api/v1/storage/cluster/upgrade/finalize":    "A",
	"POST /api/v1/storage/cluster/storm-brake/release": "A", "POST /api/v1/storage/cluster/rebalance": "A",
	"POST /api/v1/storage/cluster/scrub": "A", "POST /api/v1/storage/cluster/jobs/{id}/pause": "A",
	"POST /api/v1/storage/cluster/jobs/{id}/resume": "A", "POST /api/v1/storage/cluster/jobs/{id}/cancel": "A",
	"PUT /api/v1/storage/cluster/config": "A", "PUT /api/v1/storage/tiers/{id}/config": "A",
	"GET /api/v1/storage/cluster/backup": "A", "GET /api/v1/storage/cluster/replication/files": "A",
	"GET /api/v1/storage/cluster/backups": "RWA", "DELETE /api/v1/storage/cluster/backups/{id}": "A",
	"GET /api/v1/storage/license": "RWA", "PUT /api/v1/storage/license": "A",
	"POST /api/v1/storage/cluster/rewrite": "A", "GET /api/v1/storage/cluster/what-if": "RWA",

	"POST /api/v1/storage/cluster/sealing-key": "A",

	"POST /api/v1/storage/cluster/join-tokens":          "A",
	"GET /api/v1/storage/cluster/join-tokens":           "A",
	"DELETE /api/v1/storage/cluster/join-tokens/{name}": "A",
	"GET /api/v1/storage/cluster/authorities":           "A",
	"POST /api/v1/storage/cluster/authorities":          "A",
	"DELETE /api/v1/storage/cluster/authorities":        "A",

	"POST /api/v1/storage/quotas": "A", "POST /api/v1/storage/quotas/verify": "A",

	"GET /api/v1/storage/tokens": "aA", "POST /api/v1/storage/tokens": "aA",
	"DELETE /api/v1/storage/tokens/{name}": "aA", "GET /api/v1/storage/keys": "aA",
	"POST /api/v1/storage/keys": "aA", "DELETE /api/v1/storage/keys/{name}": "aA",
	"GET /api/v1/storage/issuers": "A", "PUT /api/v1/storage/issuers/{name}": "A",
	"DELETE /api/v1/storage/issuers/{name}": "A", "GET /api/v1/storage/sign-in": "-rwaRWA",
	"GET /api/v1/storage/principals": "aA", "PUT /api/v1/storage/principals/{name}": "aA",
	"DELETE /api/v1/storage/principals/{name}": "aA", "POST /api/v1/storage/access/resume": "aA",
	"POST /api/v1/storage/access/revoke": "aA",

	"GET /api/v1/storage/personal/credentials": "rwaRWA", "POST /api/v1/storage/share-links": "rwaRWA",
	"POST /api/v1/storage/personal/tokens": "rwaRWA", "DELETE /api/v1/storage/personal/tokens/{name}": "rwaRWA",
	"POST /api/v1/storage/personal/keys": "rwaRWA", "DELETE /api/v1/storage/personal/keys/{name}": "rwaRWA",
	"GET /api/v1/storage/shared/{name}": "-rwaRWA", "HEAD /api/v1/storage/shared/{name}": "-rwaRWA",

	"GET /api/v1/storage/cluster/links":                 "RWA",
	"POST /api/v1/storage/cluster/links":                "A",
	"GET /api/v1/storage/cluster/links/{name}":          "RWA",
	"PUT /api/v1/storage/cluster/links/{name}":          "A",
	"DELETE /api/v1/storage/cluster/links/{name}":       "A",
	"POST /api/v1/storage/cluster/links/{name}/pause":   "A",
	"POST /api/v1/storage/cluster/links/{name}/resume":  "A",
	"POST /api/v1/storage/cluster/links/{name}/compare": "A",
	"POST /api/v1/storage/cluster/links/{name}/switch":  "A",
	"POST /api/v1/storage/cluster/links/{name}/promote": "A",
	"GET /api/v1/storage/cluster/links/{name}/files":    "A",
	"POST /api/v1/storage/cluster/backup-calls":         "A",
	"POST /api/v1/storage/cluster/link-calls":           "lLA",
}
