package issuers

import (
	"crypto/x509"
	"net/netip"
	"net/url"
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	maxCABytes  = 16 << 10
	maxURLBytes = 2 << 10
)

// Check returns invalid_argument unless the URL, the CA and the keys of an issuer are usable and hold no secret.
func (*Verifier) Check(issuer *messages.IssuerRow) error {
	invalid := func(format string, args ...any) error {
		return model.Errorf(model.CodeInvalidArgument, "check issuer", format, args...)
	}
	if !secureURL(issuer.Url, issuer.Url) || strings.ContainsAny(issuer.Url, "?#") {
		return invalid("the URL must begin with https://, or with http:// on loopback, and have no user or query")
	}
	if ca := issuer.CaPem; ca != "" && (len(ca) > maxCABytes || strings.Contains(ca, "PRIVATE KEY") ||
		!x509.NewCertPool().AppendCertsFromPEM([]byte(ca))) {
		return invalid("the CA must be at most %d bytes of PEM certificates, without a private key", maxCABytes)
	}
	if issuer.Jwks == "" {
		return nil
	}
	switch keys, hasSecret, err := parseKeys([]byte(issuer.Jwks)); {
	case err != nil:
		return invalid("the JWKS is not valid: %w", err)
	case hasSecret:
		return invalid("the JWKS has a private or symmetric key; give only public keys")
	case len(keys) == 0:
		return invalid("the JWKS is not valid: %w", errNoKeys)
	}
	return nil
}

// secureURL reports whether an issuer may refer to a URL. Only an issuer without TLS may use http, on loopback.
func secureURL(text, issuerURL string) bool {
	u, err := url.Parse(text)
	if err != nil || len(text) > maxURLBytes || u.Hostname() == "" || u.User != nil {
		return false
	}
	address, _ := netip.ParseAddr(u.Hostname())
	loopback := address.IsLoopback() || u.Hostname() == "localhost"
	return u.Scheme == "https" || (u.Scheme == "http" && loopback && strings.HasPrefix(issuerURL, "http://"))
}
