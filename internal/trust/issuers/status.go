package issuers

import (
	"fmt"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/messages"
)

// SignIn returns the active issuers with a client id. It never waits.
func (v *Verifier) SignIn() api.SignIn {
	t := v.trusted()
	list := []api.SignInIssuer{}
	for _, row := range t.rows {
		issuer := row.GetIssuer()
		if issuer.ClientId == "" || access.Usable(row, v.env.Now()) != nil {
			continue
		}
		endpoints := t.providerOf(row).state.Load().endpoints
		list = append(list, api.SignInIssuer{
			Name: row.Name, URL: issuer.Url, ClientID: issuer.ClientId, Scopes: append([]string{}, issuer.Scopes...),
			CAPEM: issuer.CaPem, AuthorizationEndpoint: endpoints.AuthURL, TokenEndpoint: endpoints.TokenURL,
		})
	}
	return api.SignIn{Issuers: list}
}

// Problem returns why the last fetch from an issuer has failed, or "". It waits for the first one until a few seconds
// after now.
func (v *Verifier) Problem(row *messages.AccessRow, now time.Time) string {
	p := v.trusted().providerOf(row)
	// An issuer with static keys and no client id is never contacted. p is nil if this node's table lacks the issuer.
	if p == nil || !p.discovers {
		return ""
	}
	state := p.state.Load()
	if state.began.IsZero() {
		state = p.next(state, now)
	}
	switch {
	case state == nil:
		return "it has not responded yet"
	case state.err != nil:
		return fmt.Sprintf("%.300s", state.err)
	}
	return ""
}

// Warnings returns a warning for each active issuer from which two fetches in a row have failed. It never waits.
func (v *Verifier) Warnings() (out []*messages.Warning) {
	t := v.current.Load()
	now := v.env.Now()
	for _, row := range t.rows {
		state := t.providerOf(row).state.Load()
		// Usable returns an error for an issuer that has expired or is suspended. Its tokens are rejected anyway.
		if state.failures < 2 || access.Usable(row, now) != nil {
			continue
		}
		effect := "its known keys work until " + state.keysAt.Add(keyLifetime).UTC().Format(time.RFC3339)
		// Static keys do not expire. Such an issuer is contacted only for the endpoints at which people sign in.
		if row.GetIssuer().Jwks != "" {
			effect = "people may be unable to sign in"
		} else if state.usableKeys(now) == nil {
			effect = "its tokens are rejected"
		}
		out = append(out, warning.IssuerUnreachable.Newf("the issuer %q is unreachable, and %s: %.300s",
			row.Name, effect, state.err))
	}
	return out
}
