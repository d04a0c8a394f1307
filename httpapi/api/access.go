package api

// Grant allows actions on the paths below a prefix.
type Grant struct {
	Prefix  string   `json:"prefix"`
	Actions []string `json:"actions"`
}

// CredentialRequest creates a token or an S3 key. It needs a role, grants or an existing principal.
type CredentialRequest struct {
	Name             string  `json:"name"`
	Tenant           string  `json:"tenant,omitempty"`    // default: that of the request
	Cluster          bool    `json:"cluster,omitempty"`   // bound to the cluster instead
	Principal        string  `json:"principal,omitempty"` // default: Name
	Role             string  `json:"role,omitempty"`
	Grants           []Grant `json:"grants,omitempty"`
	ExpiresInSeconds int64   `json:"expires_in_seconds,omitempty"` // default: with the caller's credential, or never

	// AccessKey and SecretKey are an existing pair for a key to adopt. That needs an admin of the cluster.
	AccessKey string `json:"access_key,omitempty"`
	SecretKey string `json:"secret_key,omitempty"`
}

// Credential is a token or an S3 key, with the rights of its principal. Only the response that creates it has its
// secret.
type Credential struct {
	Name      string     `json:"name"`
	Tenant    *string    `json:"tenant"` // null: bound to the cluster
	Principal string     `json:"principal"`
	Role      string     `json:"role"`
	Grants    []Grant    `json:"grants"`
	Source    string     `json:"source"`               // cluster, or file: the token file of the responding node
	State     string     `json:"state"`                // active, expired, suspended or ended
	ExpiresAt *Timestamp `json:"expires_at"`           // null: never
	CreatedAt *Timestamp `json:"created_at"`           // null: not known
	CreatedBy []string   `json:"created_by,omitempty"` // through every delegation, the earliest first
	Personal  bool       `json:"personal,omitempty"`   // its holder has created it; Grants are its current rights
	AccessKey string     `json:"access_key,omitempty"`
	Adopted   bool       `json:"adopted,omitempty"`   // an admin has supplied the key pair
	Unchanged bool       `json:"unchanged,omitempty"` // the request has repeated an adoption
	SecretKey string     `json:"secret_key,omitempty"`
	Token     string     `json:"token,omitempty"`
}

// PersonalRequest creates a token or an S3 key for the caller. Role and Grants only narrow the caller's rights.
type PersonalRequest struct {
	Name             string  `json:"name"`
	Role             string  `json:"role,omitempty"` // without either: read-write
	Grants           []Grant `json:"grants,omitempty"`
	ExpiresInSeconds int64   `json:"expires_in_seconds,omitempty"` // default: 30 days, or the longest lifetime
}

// PersonalCredentials lists the tokens and keys that the caller has created for themselves, by name.
type PersonalCredentials struct {
	Tokens             []Credential `json:"tokens"`
	Keys               []Credential `json:"keys"`
	MaxLifetimeSeconds int64        `json:"max_lifetime_seconds"`  // of a new one; 0 with a refusal
	Refusal            string       `json:"refusal,omitempty"`     // why the caller can create none
	MayShare           bool         `json:"may_share,omitempty"`   // the caller can create share links
	CAPEM              string       `json:"ca_pem,omitempty"`      // the cluster's managed CAs
	S3Endpoint         string       `json:"s3_endpoint,omitempty"` // the URL of this node's S3 interface
}

// ShareLinkRequest creates a URL at which anybody can read one file.
type ShareLinkRequest struct {
	Path             string `json:"path"`
	ExpiresInSeconds int64  `json:"expires_in_seconds,omitempty"` // default: a day; at most seven
}

// ShareLink is the response to a ShareLinkRequest.
type ShareLink struct {
	URL       string    `json:"url"` // path and query; it works at every node
	ExpiresAt Timestamp `json:"expires_at"`
}

// TokenList is one page of tokens, by tenant and name.
type TokenList struct {
	Tokens     []Credential `json:"tokens"`
	NextCursor string       `json:"next_cursor"` // empty at the end
}

// S3KeyList is one page of S3 keys, by tenant and name.
type S3KeyList struct {
	Keys       []Credential `json:"keys"`
	NextCursor string       `json:"next_cursor"` // empty at the end
}

// PrincipalRequest creates a principal, or replaces its rights.
type PrincipalRequest struct {
	Tenant  string  `json:"tenant,omitempty"`  // default: that of the request
	Cluster bool    `json:"cluster,omitempty"` // bound to the cluster instead
	Role    string  `json:"role,omitempty"`
	Grants  []Grant `json:"grants,omitempty"`
}

// Principal is a principal that the cluster stores.
type Principal struct {
	Name     string  `json:"name"`
	Tenant   *string `json:"tenant"` // null: bound to the cluster
	Role     string  `json:"role"`
	Grants   []Grant `json:"grants"`
	Implicit bool    `json:"implicit"` // it is deleted with its last credential
}

// PrincipalList is one page of principals, by tenant and name.
type PrincipalList struct {
	Principals []Principal `json:"principals"`
	NextCursor string      `json:"next_cursor"` // empty at the end
}

// ResumeRequest ends a suspension after a restore. It needs All, or Kind and Name.
type ResumeRequest struct {
	All     bool   `json:"all,omitempty"`
	Kind    string `json:"kind,omitempty"` // token, key, issuer or join_token
	Name    string `json:"name,omitempty"`
	Tenant  string `json:"tenant,omitempty"`
	Cluster bool   `json:"cluster,omitempty"`
}

// Resumed counts the credentials and issuers that work again.
type Resumed struct {
	Resumed int64 `json:"resumed"`
}

// RevokeRequest revokes the credentials of a person, and all that go back to them.
type RevokeRequest struct {
	Person string `json:"person"`           // as in Credential.CreatedBy, or the access key of an STS session
	Tenant string `json:"tenant,omitempty"` // default: all that the caller manages
	DryRun bool   `json:"dry_run,omitempty"`
}

// Revoked is the response to a RevokeRequest. Its lists have texts such as "token acme/trainer".
type Revoked struct {
	Revoked []string `json:"revoked"`
	Review  []string `json:"review"` // principals whose rights the person has set or widened; they stay
	// Similar has people whom the request may have meant, if no stored credential goes back to the named one.
	Similar []string `json:"similar,omitempty"`
	// WithoutAddress has people of the same issuer who have created credentials without a verified email address.
	WithoutAddress []string `json:"without_address,omitempty"`
}
