package api

// Decision says whether the caller may do something, and why.
type Decision struct {
	Allowed bool   `json:"allowed"`
	Reason  string `json:"reason"`
}

// Identity is who the caller is to the node that answers.
type Identity struct {
	Authenticated bool       `json:"authenticated"` // false: the node asks for no token, and everybody is an admin
	Name          string     `json:"name"`          // of the principal
	Role          string     `json:"role"`          // may be empty
	Grants        []Grant    `json:"grants"`        // including that of the role
	Tenant        *string    `json:"tenant"`        // null: the principal is bound to the cluster
	ExpiresAt     *Timestamp `json:"expires_at"`    // null: never

	Source     string    `json:"source,omitempty"`     // of the credential: cluster, file, node or oidc
	Credential string    `json:"credential,omitempty"` // the name of the token or the issuer
	Subject    string    `json:"subject,omitempty"`    // the person or job, according to the issuer
	Decision   *Decision `json:"decision,omitempty"`   // if one was asked for
}
