package api

// Identity is who the caller is to the node that answers.
type Identity struct {
	Authenticated bool       `json:"authenticated"` // false: the node asks for no token, and everybody is an admin
	Name          string     `json:"name"`          // of the token
	Role          string     `json:"role"`          // read-only, read-write, admin
	Tenant        *string    `json:"tenant"`        // null: the token is bound to the cluster
	ExpiresAt     *Timestamp `json:"expires_at"`    // null: never
}
