package api

// ClaimMapping gives a principal to the tokens whose claims match all patterns.
type ClaimMapping struct {
	Claims    map[string]string `json:"claims"`
	Tenant    string            `json:"tenant,omitempty"`
	Cluster   bool              `json:"cluster,omitempty"` // the principal is bound to the cluster instead
	Principal string            `json:"principal"`
	Deleted   bool              `json:"deleted,omitempty"` // in responses: the principal was deleted
}

// IssuerRequest creates or replaces an issuer.
type IssuerRequest struct {
	URL       string         `json:"url"`
	Audiences []string       `json:"audiences"`
	ClientID  string         `json:"client_id,omitempty"` // a public client with which people sign in
	Scopes    []string       `json:"scopes,omitempty"`
	CAPEM     string         `json:"ca_pem,omitempty"` // default: the system's roots
	JWKS      string         `json:"jwks,omitempty"`   // default: found by discovery
	Mappings  []ClaimMapping `json:"mappings"`
}

// Issuer is a trusted OpenID Connect provider.
type Issuer struct {
	Name string `json:"name"`
	IssuerRequest
	State     string     `json:"state"`                // active, expired or suspended
	Problem   string     `json:"problem,omitempty"`    // why the responding node cannot fetch its keys or endpoints
	ExpiresAt *Timestamp `json:"expires_at"`           // null: never
	CreatedBy []string   `json:"created_by,omitempty"` // of the issuer and of its mappings
}

// IssuerList has all issuers, by name.
type IssuerList struct {
	Issuers []Issuer `json:"issuers"`
}

// SignInIssuer is an issuer through which people sign in. An endpoint is empty if the issuer has none, or if the
// responding node has not reached the issuer yet.
type SignInIssuer struct {
	Name                  string   `json:"name"`
	URL                   string   `json:"url"`
	ClientID              string   `json:"client_id"`
	Scopes                []string `json:"scopes"`
	CAPEM                 string   `json:"ca_pem"`
	AuthorizationEndpoint string   `json:"authorization_endpoint"`
	TokenEndpoint         string   `json:"token_endpoint"`
}

// SignIn has the active issuers with a client id.
type SignIn struct {
	Issuers []SignInIssuer `json:"issuers"`
}
