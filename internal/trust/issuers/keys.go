package issuers

import (
	"context"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/go-jose/go-jose/v4"

	"tiercel/messages/decode"
)

// Limits of the work that one forged token causes for one issuer.
const (
	maxKeys      = 256
	maxKeysTried = 4
	minRSABits   = 2048
	maxRSABits   = 8192
)

// algorithms has no HMAC, with which anybody who knows the key set could sign.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512,
	jose.EdDSA,
}

var errNoKeys = fmt.Errorf("it has no public signing key for RSA (%d to %d bits), ECDSA or Ed25519",
	minRSABits, maxRSABits)

// parseKeys returns the usable keys of a JWKS, which may be none, and whether it also has private or symmetric keys.
// It skips unsupported keys, as RFC 7517 recommends.
func parseKeys(jwks []byte) (keys []jose.JSONWebKey, hasSecret bool, err error) {
	var set struct{ Keys []json.RawMessage }
	if decode.Small.JSON(jwks, &set) != nil || set.Keys == nil || len(set.Keys) > maxKeys {
		return nil, false, fmt.Errorf(`it is not a JSON object with a list of at most %d "keys"`, maxKeys)
	}
	for _, raw := range set.Keys {
		// In a JWK, "d" is the private part of an asymmetric key, and "k" a symmetric key.
		var secret struct{ D, K any }
		if decode.Small.JSON(raw, &secret) == nil && (secret.D != nil || secret.K != nil) {
			hasSecret = true
			continue
		}
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) != nil || !key.IsPublic() || (key.Use != "" && key.Use != "sig") {
			continue
		}
		if k, isRSA := key.Key.(*rsa.PublicKey); !isRSA || (k.N.BitLen() >= minRSABits && k.N.BitLen() <= maxRSABits) {
			keys = append(keys, key)
		}
	}
	return keys, hasSecret, nil
}

var (
	errUnknownKey = errors.New("the token is not signed by a current key of its issuer")
	errSignature  = errors.New("the signature of the token is not valid")
)

// verifiedPayload is the payload of a token with a valid signature.
type verifiedPayload []byte

// VerifySignature implements oidc.KeySet for that token. It checks nothing: it lets go-oidc check the claims of a token
// whose signature verifySignature has already verified.
func (p verifiedPayload) VerifySignature(context.Context, string) ([]byte, error) { return p, nil }

// verifySignature returns errUnknownKey if newer keys might verify the token.
func verifySignature(token *jose.JSONWebSignature, keys []jose.JSONWebKey) (verifiedPayload, error) {
	header := token.Signatures[0].Header
	tried := 0
	for _, key := range keys {
		// The key id and the algorithm are optional, so they rule a key out only if they are stated and differ.
		if (key.KeyID != header.KeyID && key.KeyID != "" && header.KeyID != "") ||
			(key.Algorithm != "" && key.Algorithm != header.Algorithm) {
			continue
		}
		if payload, err := token.Verify(key.Key); err == nil {
			return payload, nil
		}
		tried++
		if tried == maxKeysTried {
			break
		}
	}
	// Without a key id, a wrong signature cannot be told from that of a key which the issuer has just added.
	if tried == 0 || header.KeyID == "" {
		return nil, errUnknownKey
	}
	return nil, errSignature
}
