package issuers

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"

	"tiercel/cluster/access"
	"tiercel/messages"
	"tiercel/messages/decode"
)

// token is a JWT that has not been verified.
type token struct {
	text      string
	hash      access.Hash
	signed    *jose.JSONWebSignature
	issuerURL string
}

// headerLimits applies to a token's header. go-jose decodes all its values, recursively and several times.
var headerLimits = decode.Limits{Depth: 32, Items: 32}

func parseToken(text string, hash access.Hash) (*token, error) {
	encoded, _, _ := strings.Cut(text, ".")
	plain, err := base64.RawURLEncoding.DecodeString(encoded)
	// go-jose would validate a private key in the header, at a cost that the sender chooses.
	var header struct{ JWK json.RawMessage }
	err = cmp.Or(headerLimits.JSON(plain, &header), err)
	if errors.Is(err, decode.ErrTooComplex) {
		return nil, rejected("the token's header has more than %d values", headerLimits.Items)
	}
	if err != nil || header.JWK != nil {
		return nil, rejected("the token is not a JWT, or has an embedded key")
	}
	// The unverified claim only selects among the trusted issuers whose keys are tried. verify checks it again.
	var claims struct{ Iss string }
	signed, err := jose.ParseSignedCompact(text, algorithms)
	if err != nil || decode.Small.JSON(signed.UnsafePayloadWithoutVerification(), &claims) != nil {
		return nil, rejected("the token is not a JWT that is signed with RSA, ECDSA or Ed25519")
	}
	return &token{text, hash, signed, claims.Iss}, nil
}

// verify checks the signature and the standard claims, and finds the matching mappings.
func (t *token) verify(row *messages.AccessRow, keys []jose.JSONWebKey, now time.Time) (*access.VerifiedJWT, error) {
	payload, err := verifySignature(t.signed, keys)
	if err != nil {
		return nil, rejected("%w", err)
	}
	issuer := row.GetIssuer()
	// go-oidc checks the issuer and the times. The signature is verified already, so its key set just returns the
	// payload.
	id, err := oidc.NewVerifier(issuer.Url, payload, &oidc.Config{
		SupportedSigningAlgs: []string{t.signed.Signatures[0].Header.Algorithm}, // checked by parseToken
		SkipClientIDCheck:    true,                                              // it supports only one audience
		Now:                  func() time.Time { return now },
	}).Verify(context.Background(), t.text)
	switch expired, isExpired := errors.AsType[*oidc.TokenExpiredError](err); {
	// go-oidc takes a missing exp for the zero time, and so reports the token as expired.
	case isExpired && expired.Expiry.IsZero():
		return nil, rejected("the token has no claim exp; use one that expires")
	case isExpired:
		return nil, access.JWTExpired(expired.Expiry)
	case err != nil:
		return nil, rejected("the token is not valid: %.200s", err)
	case !slices.ContainsFunc(id.Audience, func(a string) bool { return slices.Contains(issuer.Audiences, a) }):
		return nil, rejected("the token is for another service; get one with the audience %q", issuer.Audiences[0])
	}
	var claims access.Claims
	decoder, err := decode.Small.JSONDecoder(payload)
	if err != nil {
		return nil, rejected("the token is not valid: %w", err)
	}
	decoder.UseNumber()
	// Subject is also empty if the claim is too long, or looks like the name of a session.
	if decoder.Decode(&claims) != nil || claims.Subject() == "" {
		return nil, rejected("the token's claim sub is missing or too long")
	}
	// go-oidc ignores the case of names, so a custom claim could have replaced one that it has checked.
	for name := range claims {
		for _, standard := range [...]string{"iss", "aud", "exp", "nbf"} {
			if name != standard && strings.EqualFold(name, standard) {
				return nil, rejected("the token's claim %q differs from %q only in case; rename it", name, standard)
			}
		}
	}
	return &access.VerifiedJWT{
		Issuer: row, Subject: claims.Subject(), Issued: id.IssuedAt, Expires: id.Expiry.UTC(),
		Mappings: claims.Matching(issuer.Mappings), SignIn: claims.SignIn(),
	}, nil
}
