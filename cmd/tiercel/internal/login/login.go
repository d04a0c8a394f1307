package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// Login is the result of a sign-in.
type Login struct {
	ID      string   `json:"id"`      // random; a refresh keeps it
	Servers []string `json:"servers"` // the origins that may receive the ID token

	Issuer        string `json:"issuer"`
	ClientID      string `json:"client_id"`
	CA            string `json:"ca_pem,omitempty"` // of the issuer; empty: the system's
	TokenURL      string `json:"token_endpoint"`
	RevocationURL string `json:"revocation_endpoint,omitempty"`

	IDToken      string `json:"id_token"`
	RefreshToken string `json:"refresh_token,omitempty"`
	// Both times are by this machine's clock, which need not agree with the issuer's.
	RefreshAt time.Time `json:"refresh_at"`
	ExpiresAt time.Time `json:"expires_at"`
}

func (l *Login) config() *oauth2.Config {
	return &oauth2.Config{
		ClientID: l.ClientID, Endpoint: oauth2.Endpoint{TokenURL: l.TokenURL, AuthStyle: oauth2.AuthStyleInParams},
	}
}

// accept takes the tokens from a response of the token endpoint. It checks the nonce unless that is empty.
func (l *Login) accept(ctx context.Context, response *oauth2.Token, nonce string, now time.Time) error {
	l.RefreshToken = response.RefreshToken // the previous one may be spent, even if the rest is invalid
	raw, _ := response.Extra("id_token").(string)
	if raw == "" {
		return errors.New("the issuer's response has no ID token")
	}
	// The token comes directly from the issuer (OpenID Connect Core, 3.1.3.7). The server checks signature and expiry.
	checks := &oidc.Config{ClientID: l.ClientID, InsecureSkipSignatureCheck: true, SkipExpiryCheck: true,
		SupportedSigningAlgs: strings.Fields("RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512 EdDSA")}
	token, err := oidc.NewVerifier(l.Issuer, nil, checks).Verify(ctx, raw)
	if err != nil {
		return err
	}
	if nonce != "" && token.Nonce != nonce {
		return errors.New("the ID token belongs to another sign-in: its nonce differs")
	}
	// A request in flight fails when its token expires. Refreshing halfway leaves each request half the lifetime. Only
	// the lifetime is taken from the token, because the issuer's clock may differ from this one.
	lifetime := token.Expiry.Sub(cmp.Or(token.IssuedAt, now))
	now = now.Round(0) // the monotonic clock stops while a laptop sleeps
	l.IDToken = raw
	l.RefreshAt = now.Add(lifetime / 2)
	l.ExpiresAt = now.Add(lifetime)
	return nil
}

// refresh replaces the tokens. It forgets a refresh token that the issuer rejects.
func (l *Login) refresh(ctx context.Context, now time.Time) error {
	// An interrupt must not lose the response: the issuer may have rotated the refresh token.
	ctx = oidc.ClientContext(context.WithoutCancel(ctx), newClient(l.CA))
	response, err := l.config().TokenSource(ctx, &oauth2.Token{RefreshToken: l.RefreshToken}).Token()
	if err == nil {
		return l.accept(ctx, response, "", now)
	}
	// invalid_grant means that the token is expired or revoked (RFC 6749, 5.2). After any other error it may still
	// work.
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok && e.ErrorCode == "invalid_grant" {
		l.RefreshToken = ""
	}
	return explain(err)
}

// Revoke asks the issuer to revoke the refresh token, if there is one (RFC 7009).
func (l *Login) Revoke(ctx context.Context) error {
	if l.RefreshToken == "" {
		return nil
	}
	if l.RevocationURL == "" {
		return errors.New("the issuer has no revocation endpoint")
	}
	form := url.Values{"client_id": {l.ClientID}, "token": {l.RefreshToken}, "token_type_hint": {"refresh_token"}}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, l.RevocationURL, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := newClient(l.CA).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return rejection(resp.Status, "")
	}
	return nil
}

// explain shortens an error response of the issuer, which may be a whole page.
func explain(err error) error {
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return rejection(cmp.Or(e.ErrorCode, e.Response.Status), e.ErrorDescription)
	}
	return err
}

func rejection(code, description string) error {
	return fmt.Errorf("the issuer responded with %.300q", strings.TrimSuffix(code+": "+description, ": "))
}
