package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/url"
	"slices"
	"time"

	"tiercel/cluster/model"
)

// Authority is a managed certificate authority with its key.
type Authority struct {
	Cert *x509.Certificate
	Key  *ecdsa.PrivateKey
}

// noExpiry is the date of a certificate that does not expire (RFC 5280, section 4.1.2.5).
var noExpiry = time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC)

// NewAuthority creates an authority in memory. Its subject is unique, and it can sign its successor.
// It is valid at any date until it is withdrawn. Replacing it needs a quorum, and so a valid authority: an expiry, or a
// wrong clock at its creation, would stop the cluster permanently.
func NewAuthority() (*Authority, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	a := &Authority{Key: key, Cert: &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Tiercel cluster authority " + rand.Text()[:12]},
		NotBefore: time.Unix(0, 0), NotAfter: noExpiry,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}}
	der, err := x509.CreateCertificate(rand.Reader, a.Cert, a.Cert, key.Public(), key)
	if err == nil {
		a.Cert, err = x509.ParseCertificate(der)
	}
	return a, err
}

// minAuthorityYears is the shortest validity of an authority that the operator supplies. See NewAuthority.
const minAuthorityYears = 50

// ReadAuthority reads ca.crt and ca.key in dir. It rejects an authority that expires early, or cannot sign a successor.
func ReadAuthority(dir string) (*Authority, error) {
	cert, key, err := loadCA(dir)
	if err != nil {
		return nil, err
	}
	// MaxPathLen is -1 without a limit. Each rotation adds a cross-signed certificate to the chain, which a limit could
	// forbid.
	if cert.MaxPathLen >= 0 || cert.NotAfter.Before(cert.NotBefore.AddDate(minAuthorityYears, 0, 0)) {
		return nil, model.Errorf(model.CodeInvalidArgument, "read the authority",
			"%s must be valid for %d years and have no path length limit; docs/operations/kubernetes.md shows how to "+
				"create one", PairOf(dir, caName).Cert, minAuthorityYears)
	}
	return &Authority{Cert: cert, Key: key}, nil
}

// CrossSign returns a certificate with which those who trust only a also accept the certificates of next.
func (a *Authority) CrossSign(next *Authority) ([]byte, error) {
	return x509.CreateCertificate(rand.Reader, next.Cert, a.Cert, next.Key.Public(), a.Key)
}

// SignNode returns a certificate that is bound to a node. It also covers loopback and NodeName.
func (a *Authority) SignNode(
	node model.NodeID, key crypto.PublicKey, names []string, now time.Time, lifetime time.Duration,
) ([]byte, error) {
	names = slices.Concat(names, []string{NodeName, "localhost", "127.0.0.1", "::1"})
	slices.Sort(names)
	// Days only has to pass the validation. NotAfter is replaced below.
	r := Request{Name: string(node), Names: slices.Compact(names), Days: 1}
	t, err := r.template(now)
	if err != nil {
		return nil, err
	}
	// This second URI binds the certificate to the node (NodeOf). The template already has the plain NodeURI.
	bound, err := url.Parse(NodeURI + "/" + string(node))
	if err != nil {
		return nil, err
	}
	t.URIs = append(t.URIs, bound)
	t.NotAfter = now.Add(lifetime)
	return x509.CreateCertificate(rand.Reader, t, a.Cert, key, a.Key)
}

// NewManaged returns a Live without files. It must not be used before the first Set.
func NewManaged(now func() time.Time) *Live { return &Live{now: now, managed: true} }

// Set replaces the certificates of a managed Live, unless the authorities reject cert.
func (l *Live) Set(cert tls.Certificate, authorities []*x509.Certificate) error {
	next := &loaded{cert: cert, roots: Pool(authorities...), authorities: authorities}
	chains, err := cert.Leaf.Verify(x509.VerifyOptions{Roots: next.roots, CurrentTime: l.now()})
	if err != nil {
		return err
	}
	next.authorityEnd = authorityEnd(chains)
	l.current.Store(next)
	return nil
}

// Pool returns a pool of certificates.
func Pool(all ...*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range all {
		pool.AddCert(c)
	}
	return pool
}
