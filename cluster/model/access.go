package model

import (
	"cmp"
	"slices"
	"time"
)

// Role is a preset of grants.
type Role string

// The roles, from the least to the most.
const (
	RoleReadOnly  Role = "read-only"
	RoleReadWrite Role = "read-write"
	RoleAdmin     Role = "admin"
)

// RoleLink is the role of another cluster. It may only make the calls of a link, and is not one of Roles.
const RoleLink Role = "link"

// RoleMetrics may only read the metrics.
const RoleMetrics Role = "metrics"

// Roles lists the roles of clients. Each includes the ones before it.
var Roles = [...]Role{RoleReadOnly, RoleReadWrite, RoleAdmin}

// Valid reports whether r is one of Roles, RoleLink or RoleMetrics.
func (r Role) Valid() bool { return slices.Contains(Roles[:], r) || r == RoleLink || r == RoleMetrics }

// Principal is the sender of a request, and how it has authenticated. It is never modified.
type Principal struct {
	Name   string
	Role   Role    // may be empty
	Grants []Grant // in addition to the role
	Tenant string  // empty: bound to the cluster
	ID     uint64  // of its row; 0 if it is not in the log

	Source       CredentialSource
	Credential   string    // the name of the token, key or issuer; of a session, the one that it was made with
	CredentialID uint64    // of that row; 0 if it is not in the log
	Subject      string    // the person or job, according to an issuer or a session
	Expires      time.Time // zero: never
	// SessionPolicy narrows the rights of a session. It is an IAM policy in JSON, or empty.
	SessionPolicy string
	// CreatedBy names the people through whom the credential was delegated, the earliest first.
	CreatedBy    []string
	IssuedUnixMs int64     // of a JWT
	SignIn       SignIn    // of a JWT
	Personal     *Personal // nil unless the credential is personal, or is a session of a personal key
}

// SignIn has the facts of a JWT on which personal credentials and share links depend.
type SignIn struct {
	MappingID uint64 // identifies the mapping through which it has its principal
	Sub       string // the claim. Principal.Subject can be an email address, which changes
	HasEmail  bool   // its subject is a verified email address
}

// Personal describes a token or key that a person has created for themselves. Principal.Grants is already narrowed to
// Limit, and Principal.Subject is that of the creator.
type Personal struct {
	Issuer string  // at which the creator had signed in; empty if they had a token
	Limit  []Grant // not even a bucket policy allows more
}

// CredentialSource says where a credential is defined.
type CredentialSource string

// The sources of credentials.
const (
	SourceCluster CredentialSource = "cluster" // the log
	SourceFile    CredentialSource = "file"    // the node's token file
	SourceNode    CredentialSource = "node"    // the node's local token
	SourceIssuer  CredentialSource = "oidc"
	SourceSession CredentialSource = "sts"
)

// TokenPrefix begins every token, so that people and loggers can recognize one.
const TokenPrefix = "tiercel_"

// Anonymous is the principal of all requests to a node without authentication.
var Anonymous = Principal{Name: "anybody", Role: RoleAdmin}

// Cluster reports whether p is bound to the cluster, not to one tenant.
func (p *Principal) Cluster() bool { return p.Tenant == "" }

// TenantFor returns the tenant of a request by p. named is the X-Tenant-ID header, or "". A tenant's token reaches only
// that tenant. A cluster token reaches the default tenant, or any tenant if it is an admin. Other tenants are
// not_found, so that callers cannot discover which exist.
func (p *Principal) TenantFor(named string) (string, error) {
	own := cmp.Or(p.Tenant, DefaultTenant)
	switch {
	case named == "" || named == own:
		return own, nil
	// Granted returns ActionManage only for a principal of the cluster, so the admin of a tenant does not pass.
	case p.Granted("/")&ActionManage != 0:
		return named, nil
	}
	return "", Errorf(CodeNotFound, "find tenant",
		"there is no tenant %q for this token; leave X-Tenant-ID out, or use a token of that tenant", named)
}
