package certs

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
)

// fetchProtocol, as one of the protocols that a client offers, asks for a chain that includes the roots. Other clients
// do not get them, because some would prefer an unknown root to its cross-signed certificate.
const fetchProtocol = "tiercel-ca/1"

// chainFor returns the certificate for a client of the API.
func (l *Live) chainFor(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	current := l.current.Load()
	cert := current.cert
	if l.managed && slices.Contains(hello.SupportedProtos, fetchProtocol) {
		cert.Certificate = slices.Clone(cert.Certificate)
		for _, root := range current.authorities {
			cert.Certificate = append(cert.Certificate, root.Raw)
		}
	}
	return &cert, nil
}

// Fetch returns the root of a managed node whose public key has the SHA-256 pin. It must verify the node's certificate
// for host.
func Fetch(ctx context.Context, host, port string, pin [sha256.Size]byte) (root *x509.Certificate, err error) {
	verify := func(state tls.ConnectionState) error {
		chain := state.PeerCertificates
		// Its own signature proves that nobody has altered the other fields.
		i := slices.IndexFunc(chain, func(c *x509.Certificate) bool {
			return sha256.Sum256(c.RawSubjectPublicKeyInfo) == pin && c.CheckSignatureFrom(c) == nil
		})
		if i < 0 {
			return errors.New("the server has no CA with this pin; compare it with 'tiercel access ca show' on a node")
		}
		root = chain[i]
		_, err := chain[0].Verify(x509.VerifyOptions{DNSName: host, Roots: Pool(root), Intermediates: Pool(chain...)})
		return err
	}
	dialer := tls.Dialer{Config: &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"http/1.1", fetchProtocol},
		InsecureSkipVerify: true, VerifyConnection: verify, //nolint:gosec // verified by the pin
	}}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return nil, err
	}
	_ = conn.Close() // nothing was sent
	return root, nil
}
