package tiercel

import (
	"context"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"tiercel/httpapi/api"
)

// Scope selects the principals and credentials of one tenant or, with Cluster, those that are not limited to a tenant.
// The zero value selects Options.Tenant, or else all that the caller manages.
type Scope struct {
	Tenant  string
	Cluster bool
}

func (s Scope) query(pairs ...string) url.Values {
	query := given(append(pairs, "tenant", s.Tenant)...)
	if s.Cluster {
		query.Set("cluster", "true")
	}
	return query
}

// CreateToken creates a bearer token. Its secret cannot be read again. If the response is lost, revoke the token and
// create it again.
func (c *Client) CreateToken(ctx context.Context, r api.CredentialRequest) (api.Credential, error) {
	return doJSON[api.Credential](ctx, c, order{
		op: "create token " + r.Name, method: http.MethodPost, path: "/tokens", body: r,
	})
}

// CreateKey is CreateToken for an S3 key.
func (c *Client) CreateKey(ctx context.Context, r api.CredentialRequest) (api.Credential, error) {
	return doJSON[api.Credential](ctx, c, order{
		op: "create key " + r.Name, method: http.MethodPost, path: "/keys", body: r,
	})
}

// Tokens yields the tokens of the cluster and of the responding node's token file. An empty name matches all.
func (c *Client) Tokens(ctx context.Context, s Scope, name string) iter.Seq2[api.Credential, error] {
	return Pages(func(cursor string) ([]api.Credential, string, error) {
		page, err := get[api.TokenList](ctx, c, "list tokens", "/tokens", s.query("name", name, "cursor", cursor))
		return page.Tokens, page.NextCursor, err
	})
}

// Keys is Tokens for S3 keys.
func (c *Client) Keys(ctx context.Context, s Scope, name string) iter.Seq2[api.Credential, error] {
	return Pages(func(cursor string) ([]api.Credential, string, error) {
		page, err := get[api.S3KeyList](ctx, c, "list keys", "/keys", s.query("name", name, "cursor", cursor))
		return page.Keys, page.NextCursor, err
	})
}

// Principals yields the principals that the cluster stores. An empty name matches all.
func (c *Client) Principals(ctx context.Context, s Scope, name string) iter.Seq2[api.Principal, error] {
	return Pages(func(cursor string) ([]api.Principal, string, error) {
		query := s.query("name", name, "cursor", cursor)
		page, err := get[api.PrincipalList](ctx, c, "list principals", "/principals", query)
		return page.Principals, page.NextCursor, err
	})
}

// RevokeToken revokes a token. It returns conflict if the name is ambiguous in the scope, or only in a token file.
func (c *Client) RevokeToken(ctx context.Context, s Scope, name string) error {
	return c.do(ctx,
		order{op: "revoke token", method: http.MethodDelete, path: below("/tokens", name), query: s.query()})
}

// RevokeKey is RevokeToken for an S3 key.
func (c *Client) RevokeKey(ctx context.Context, s Scope, name string) error {
	return c.do(ctx, order{op: "revoke key", method: http.MethodDelete, path: below("/keys", name), query: s.query()})
}

// SetPrincipal creates a principal, or replaces its rights.
func (c *Client) SetPrincipal(ctx context.Context, name string, r api.PrincipalRequest) (api.Principal, error) {
	return doJSON[api.Principal](ctx, c, order{
		op: "set principal " + name, method: http.MethodPut, path: below("/principals", name), body: r,
		repeatable: true,
	})
}

// DeletePrincipal deletes a principal, and revokes its credentials.
func (c *Client) DeletePrincipal(ctx context.Context, s Scope, name string) error {
	return c.do(ctx, order{
		op: "delete principal " + name, method: http.MethodDelete, path: below("/principals", name), query: s.query(),
	})
}

// RevokePerson revokes the credentials of a person, and all that go back to them.
func (c *Client) RevokePerson(ctx context.Context, r api.RevokeRequest) (api.Revoked, error) {
	return doJSON[api.Revoked](ctx, c, order{op: "revoke", method: http.MethodPost, path: "/access/revoke", body: r})
}

// ResumeAccess ends the suspension of credentials and issuers after a restore.
func (c *Client) ResumeAccess(ctx context.Context, r api.ResumeRequest) (api.Resumed, error) {
	return doJSON[api.Resumed](ctx, c, order{op: "resume", method: http.MethodPost, path: "/access/resume", body: r})
}

// SetIssuer trusts an OpenID Connect provider, or replaces its settings and mappings.
func (c *Client) SetIssuer(ctx context.Context, name string, r api.IssuerRequest) (api.Issuer, error) {
	return doJSON[api.Issuer](ctx, c, order{
		op: "set issuer " + name, method: http.MethodPut, path: below("/issuers", name), body: r, repeatable: true,
	})
}

// Issuers returns all issuers.
func (c *Client) Issuers(ctx context.Context) (api.IssuerList, error) {
	return get[api.IssuerList](ctx, c, "list issuers", "/issuers", nil)
}

// DeleteIssuer deletes an issuer. Its tokens and sessions stop working.
func (c *Client) DeleteIssuer(ctx context.Context, name string) error {
	return c.do(ctx, order{op: "delete issuer " + name, method: http.MethodDelete, path: below("/issuers", name)})
}

// SignIn returns the issuers through which people sign in. It needs no token.
func (c *Client) SignIn(ctx context.Context) (api.SignIn, error) {
	return get[api.SignIn](ctx, c, "find issuers", "/sign-in", nil)
}

// PersonalCredentials returns the tokens and keys that the caller has created for themselves.
func (c *Client) PersonalCredentials(ctx context.Context) (api.PersonalCredentials, error) {
	return get[api.PersonalCredentials](ctx, c, "list personal credentials", "/personal/credentials", nil)
}

// CreatePersonalToken creates a token with at most the caller's rights, which ends when the caller is revoked. It needs
// no admin. Its secret cannot be read again.
func (c *Client) CreatePersonalToken(ctx context.Context, r api.PersonalRequest) (api.Credential, error) {
	return doJSON[api.Credential](ctx, c, order{
		op: "create token " + r.Name, method: http.MethodPost, path: "/personal/tokens", body: r,
	})
}

// CreatePersonalKey is CreatePersonalToken for an S3 key.
func (c *Client) CreatePersonalKey(ctx context.Context, r api.PersonalRequest) (api.Credential, error) {
	return doJSON[api.Credential](ctx, c, order{
		op: "create key " + r.Name, method: http.MethodPost, path: "/personal/keys", body: r,
	})
}

// RevokePersonalToken revokes a personal token of the caller. It returns not_found if the caller has none of that name.
func (c *Client) RevokePersonalToken(ctx context.Context, name string) error {
	return c.do(ctx, order{op: "revoke token", method: http.MethodDelete, path: below("/personal/tokens", name)})
}

// RevokePersonalKey is RevokePersonalToken for an S3 key.
func (c *Client) RevokePersonalKey(ctx context.Context, name string) error {
	return c.do(ctx, order{op: "revoke key", method: http.MethodDelete, path: below("/personal/keys", name)})
}

// Audit returns a page of the audit records of all nodes, the newest first. cursor is "" or the previous NextCursor.
func (c *Client) Audit(ctx context.Context, f api.AuditFilter, cursor string, limit int) (api.AuditPage, error) {
	query := given("action", f.Action, "outcome", f.Outcome, "kind", f.Kind, "principal", f.Principal,
		"tenant", f.Tenant, "cursor", cursor, "limit", strconv.Itoa(limit))
	if !f.Since.IsZero() {
		query.Set("since", f.Since.UTC().Format(time.RFC3339Nano))
	}
	return get[api.AuditPage](ctx, c, "audit", "/audit", query)
}

// AuditRules returns the prefixes of the tenant on which data access is recorded.
func (c *Client) AuditRules(ctx context.Context) (api.AuditRules, error) {
	return get[api.AuditRules](ctx, c, "audit rules", "/audit/rules", nil)
}

// SetAuditRule records some actions on a prefix.
func (c *Client) SetAuditRule(ctx context.Context, rule api.Grant) error {
	return c.do(ctx, order{
		op: "audit " + rule.Prefix, method: http.MethodPut, path: "/audit/rules", body: rule, repeatable: true,
	})
}

// RemoveAuditRule removes the rule with exactly this prefix. It returns not_found if there is none.
func (c *Client) RemoveAuditRule(ctx context.Context, prefix string) error {
	return c.do(ctx, order{
		op: "audit " + prefix, method: http.MethodDelete, path: "/audit/rules", query: given("prefix", prefix),
	})
}
