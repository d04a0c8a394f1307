package api

import "time"

// The kinds of audit records. Each kind has its own retention.
const (
	AuditChange  = "change"  // of access, locks, rules, releases or the cluster
	AuditRoutine = "routine" // frequent: a write with a lock or an ACL, a session, a dry run, an admin's read
	AuditData    = "data"    // access to a path that an audit rule covers
	AuditRefusal = "refusal" // a request that was denied, or that failed without an effect
)

// AuditDone is the outcome of an action that has succeeded.
const AuditDone = "done"

// AuditAllowed is the outcome of data access, which is recorded when it is authorized.
const AuditAllowed = "allowed"

// MaxJSONBytes limits a JSON request body, and so the Body of an audit record.
const MaxJSONBytes = 64 << 10

// AuditKinds lists the kinds of audit records.
var AuditKinds = []string{AuditChange, AuditRoutine, AuditData, AuditRefusal}

// AuditRecord is a line of the audit log.
type AuditRecord struct {
	// Sequence is the time of writing in Unix microseconds. It is unique on its node.
	Sequence  int64     `json:"sequence,omitempty"`
	At        time.Time `json:"at"`
	Node      string    `json:"node,omitempty"`
	Kind      string    `json:"kind,omitempty"`
	RequestID string    `json:"request_id,omitempty"`

	Principal string `json:"principal,omitempty"`
	// Name is that of the credential: "anybody" without authentication, and empty for an unknown caller.
	Name     string `json:"token,omitempty"`
	Role     string `json:"role,omitempty"`
	Source   string `json:"source,omitempty"`   // where the credential is defined
	Identity string `json:"identity,omitempty"` // the person or job, according to an issuer or a session
	Session  string `json:"session,omitempty"`  // the access key of an STS session
	Tenant   string `json:"tenant,omitempty"`   // of the principal; empty: bound to the cluster
	Operator bool   `json:"operator,omitempty"` // the principal may manage the cluster
	Remote   string `json:"remote,omitempty"`
	// CreatedBy names the people through whom the credential was delegated, the earliest first.
	CreatedBy []string `json:"created_by,omitempty"`

	Affected  string `json:"affected_tenant,omitempty"`
	Method    string `json:"method,omitempty"`
	Route     string `json:"route"`               // as the API documents it, "s3", or the name of a node's own action
	Operation string `json:"operation,omitempty"` // of S3
	Access    string `json:"access,omitempty"`    // of data access: the actions
	Subject   string `json:"subject,omitempty"`   // path and query
	Body      string `json:"body,omitempty"`
	Outcome   string `json:"outcome"` // done, allowed, dropped, unprotected, or the error code
	Status    int    `json:"status,omitempty"`
	Detail    string `json:"detail,omitempty"`
	// Effects are what the entry at LogIndex of the cluster's log has changed.
	Effects  []AuditEffect `json:"effects,omitempty"`
	LogIndex uint64        `json:"log_index,omitempty"`
	// In a summary line, Repeated counts the similar refusals or the dropped records from At to Until.
	Repeated int64     `json:"repeated,omitempty"`
	Until    time.Time `json:"until,omitzero"`
}

// AuditEffect is a change of a release, a ref or configuration, or a summary of the files that a rule has deleted.
// For configuration, Kind is that of the changed entry, such as token, and Before and After have its changed fields.
type AuditEffect struct {
	Kind      string `json:"kind"` // publish, delete, main, tag, branch, keep; expire, expire_versions, evict
	Directory string `json:"directory"`
	Name      string `json:"name"`              // of the release or the ref; of a summary, the path of the first file
	Release   string `json:"release,omitempty"` // name of the release that has the ref now, or else had it
	Before    string `json:"before,omitempty"`  // the id that the name meant; empty: none
	After     string `json:"after,omitempty"`
	Files     uint64 `json:"files,omitempty"`
	Bytes     uint64 `json:"bytes,omitempty"`
}

// AuditFilter selects records. An empty field matches all.
type AuditFilter struct {
	Since     time.Time
	Action    string // a part of the method, operation, path, body or effects, ignoring case
	Outcome   string
	Kind      string
	Principal string // or the name of a credential, an identity, or a creator
	Tenant    string // of the principal, or the affected one
}

// MaxAuditRecords is the highest limit of GET /audit.
const MaxAuditRecords = 1000

// AuditPage is the response to GET /audit. A page may be empty although more follow.
type AuditPage struct {
	Records     []AuditRecord `json:"records"` // the newest first
	NextCursor  string        `json:"next_cursor,omitempty"`
	Unreachable []string      `json:"unreachable_nodes,omitempty"` // their records are missing
	Removed     int           `json:"removed_nodes,omitempty"`     // they are not searched
}

// AuditRules lists the prefixes of a tenant on which data access is recorded.
type AuditRules struct {
	Tenant     string  `json:"tenant"`
	ByOperator []Grant `json:"by_operator"`
	ByTenant   []Grant `json:"by_tenant"`
}

// AuditQuery asks for the newest records that match a filter.
type AuditQuery struct {
	AuditFilter
	Before   int64 // only records with a lower sequence
	Limit    int
	Operator bool // the operator's searches do not wait for those of tenants
}
