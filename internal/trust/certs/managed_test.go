package certs

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAuthority_SignsUsableCertificatesAtAnyDate(t *testing.T) {
	a, err := NewAuthority()
	require.NoError(t, err)
	key, err := NewKey()
	require.NoError(t, err)
	for _, year := range []int{1971, 2039, 2200} {
		now := time.Date(year, time.June, 1, 0, 0, 0, 0, time.UTC)
		der, err := a.SignNode("n-0123456789abcdef", key.Public(), nil, now, time.Hour)
		require.NoError(t, err)
		leaf, err := x509.ParseCertificate(der)
		require.NoError(t, err)
		live, roots := NewManaged(func() time.Time { return now }), []*x509.Certificate{a.Cert}
		require.NoError(t, live.Set(tls.Certificate{Leaf: leaf}, roots), "in %d", year)
		now = now.Add(2 * time.Hour)
		require.Error(t, live.Set(tls.Certificate{Leaf: leaf}, roots), "the certificate of a node still expires")
	}
}

func TestReadAuthority_RejectsOneThatExpiresEarlyOrCannotSignItsSuccessor(t *testing.T) {
	for want, change := range map[string]func(*x509.Certificate){
		"":                     func(*x509.Certificate) {},
		"valid for 50 years":   func(c *x509.Certificate) { c.NotAfter = c.NotBefore.AddDate(49, 0, 0) },
		"no path length limit": func(c *x509.Certificate) { c.MaxPathLen = 1 },
		"not an authority":     func(c *x509.Certificate) { c.IsCA = false },
	} {
		a, err := NewAuthority()
		require.NoError(t, err)
		change(a.Cert)
		dir := t.TempDir()
		require.NoError(t, sign(a.Cert, a.Cert, a.Key, a.Key, PairOf(dir, caName), false))
		if _, err = ReadAuthority(dir); want == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, want)
		}
	}
}
