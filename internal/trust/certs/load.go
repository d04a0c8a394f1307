package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/internal/platform"
	"tiercel/messages"
)

// warnBefore is how long before a certificate expires the warnings start.
const warnBefore = 21 * 24 * time.Hour

// Files says where the certificates of a node are. Without CA, the certificate is used only for HTTP, not between
// nodes.
type Files struct {
	Cert, Key, CA string
	// Clients requires HTTP clients to present a certificate signed by CA.
	Clients bool
	// Advertised is the host by which other nodes reach this one. With CA, the certificate must cover it.
	Advertised string
}

// Paths lists the files that are named.
func (f Files) Paths() []string {
	return slices.DeleteFunc([]string{f.Cert, f.Key, f.CA}, func(path string) bool { return path == "" })
}

// loaded is one reading of the files; it never changes.
type loaded struct {
	cert        tls.Certificate
	roots       *x509.CertPool      // nil without CA
	authorities []*x509.Certificate // those of roots
	// authorityEnd is when the authorities stop vouching for cert; zero without CA.
	authorityEnd time.Time
	checkedAt    time.Time // when the files were read
}

// Live holds the last valid certificates. It is safe for concurrent use.
type Live struct {
	// Withdrawn, if not nil, reports whether an authority must be rejected although it is still among the loaded ones.
	// A managed node sets it, so that a withdrawal does not wait for the next Set. It must be set before the first
	// connection.
	Withdrawn func(*x509.Certificate) bool

	files   Files
	managed bool // see NewManaged
	now     func() time.Time
	current atomic.Pointer[loaded]
	problem atomic.Pointer[string]
}

// Open reads the files; the error lists all that is wrong with them.
func Open(files Files, now func() time.Time) (*Live, error) {
	l := &Live{files: files, now: now}
	if err := l.Reload(); err != nil {
		return nil, err
	}
	return l, nil
}

// Reload reads the files again. On an error the old certificates stay in use, except for withdrawn authorities.
func (l *Live) Reload() error {
	read, problems := load(l.files, l.now())
	if len(problems) > 0 {
		err := errors.Join(problems...)
		text := err.Error()
		l.problem.Store(&text)
		l.dropWithdrawn()
		return err
	}
	l.current.Store(read)
	l.problem.Store(nil)
	return nil
}

// dropWithdrawn ends the trust in the authorities that a readable CA file no longer has. It ignores a file without
// the node's own authority, because that mistake would disconnect all nodes that share the file.
func (l *Live) dropWithdrawn() {
	listed, err := readCertificates(l.files.CA)
	// Nothing is loaded yet if the first read, by Open, has failed.
	if err != nil || l.current.Load() == nil {
		return
	}
	next := *l.current.Load()
	next.authorities = slices.DeleteFunc(slices.Clone(next.authorities),
		func(c *x509.Certificate) bool { return !slices.ContainsFunc(listed, c.Equal) })
	next.roots = Pool(next.authorities...)
	if len(next.check(l.files, next.checkedAt)) == 0 { // an expiry since then must not prevent a withdrawal
		l.current.Store(&next)
	}
}

// Warnings reports a failed reload, a world-readable key, and a certificate near or past its expiry.
func (l *Live) Warnings() (out []*messages.Warning) {
	if p := l.problem.Load(); p != nil {
		out = append(out, warning.ReloadFailed.Newf(
			"the certificate files on disk cannot be used, and the ones read before are in force: %s", *p))
	}
	if info, err := os.Stat(l.files.Key); err == nil && platform.Permissions(info)&0o004 != 0 {
		out = append(out, warning.KeyReadable.With("FILE", l.files.Key).Newf(
			"anybody on this machine can read the key %s (%#o) and impersonate this node with it; chmod o-r it",
			l.files.Key, info.Mode().Perm()))
	}
	ends := func(what string, end time.Time, files string) {
		at := end.UTC().Format(time.RFC3339)
		switch left := end.Sub(l.now()); {
		case left <= 0:
			out = append(out, warning.CertificateExpired.Newf(
				"%s has expired at %s, and new connections fail; replace %s, which needs no restart", what, at, files))
		case left < warnBefore:
			out = append(out, warning.CertificateExpiring.Newf(
				"%s expires at %s; replace %s, which needs no restart", what, at, files))
		}
	}
	current := l.current.Load()
	ends("its certificate", current.cert.Leaf.NotAfter, l.files.Cert+" and "+l.files.Key)
	if end := current.authorityEnd; !end.IsZero() {
		ends("the authority of its certificate", end, l.files.CA+" and the certificates of all nodes")
	}
	return out
}

// load reads and checks the files.
func load(files Files, now time.Time) (*loaded, []error) {
	var problems []error
	read := &loaded{checkedAt: now}
	cert, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		problems = append(problems, fmt.Errorf("tls-cert %s and tls-key %s: %w", files.Cert, files.Key, err))
	}
	if files.CA != "" {
		if read.roots, read.authorities, err = readAuthorities(files.CA); err != nil {
			problems = append(problems, fmt.Errorf("tls-ca %s: %w", files.CA, err))
		}
	}
	if len(problems) > 0 {
		return nil, problems
	}
	read.cert = cert
	return read, read.check(files, now)
}

// ReadPair reads a certificate with its key, for a client.
func ReadPair(pair Pair) (*tls.Certificate, error) {
	cert, err := tls.LoadX509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		return nil, model.Errorf(model.CodeInvalidArgument, "read a certificate", "%s and %s cannot be used: %w",
			pair.Cert, pair.Key, err)
	}
	return &cert, nil
}

// Authorities reads the certificates that a file holds.
func Authorities(path string) (*x509.CertPool, error) {
	pool, _, err := readAuthorities(path)
	return pool, err
}

func readAuthorities(path string) (*x509.CertPool, []*x509.Certificate, error) {
	all, err := readCertificates(path)
	if err != nil {
		return nil, nil, err
	}
	return Pool(all...), all, nil
}

// check verifies the certificate as other nodes would.
func (l *loaded) check(files Files, now time.Time) (problems []error) {
	leaf := l.cert.Leaf
	if now.After(leaf.NotAfter) || now.Before(leaf.NotBefore) {
		return []error{fmt.Errorf("tls-cert %s: it is valid from %s to %s, and now it is %s; "+
			"make another one with 'tiercel security certs node', or set the clock",
			files.Cert, leaf.NotBefore.UTC().Format(time.RFC3339), leaf.NotAfter.UTC().Format(time.RFC3339),
			now.UTC().Format(time.RFC3339))}
	}
	if l.roots == nil {
		return nil
	}
	// The certificates after the first one in the file are intermediate authorities.
	between := x509.NewCertPool()
	for _, der := range l.cert.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			between.AddCert(c)
		}
	}
	// A node is both server and client. Verify accepts a chain that has any one of the given usages, so each needs a
	// call.
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		chains, err := leaf.Verify(x509.VerifyOptions{
			Roots: l.roots, Intermediates: between, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage},
		})
		if err != nil {
			problems = append(problems,
				fmt.Errorf("tls-cert %s: other nodes would refuse it as a certificate of tls-ca %s: %w", files.Cert,
					files.CA, err))
			break
		}
		l.authorityEnd = authorityEnd(chains)
	}
	if host := files.Advertised; host != "" && leaf.VerifyHostname(host) != nil {
		problems = append(problems, fmt.Errorf("tls-cert %s: it covers %q, but not the advertised address %s; "+
			"issue it with that name, or correct --advertise", files.Cert, namesOf(leaf), host))
	}
	if err := checkMark(leaf); err != nil {
		problems = append(problems, fmt.Errorf("tls-cert %s: %w", files.Cert, err))
	}
	return problems
}

// authorityEnd returns the time from which each of the chains has an expired authority.
func authorityEnd(chains [][]*x509.Certificate) (last time.Time) {
	for _, chain := range chains {
		authorities := chain[min(1, len(chain)-1):] // a self-signed certificate is its own authority
		first := slices.MinFunc(authorities, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if first.NotAfter.After(last) {
			last = first.NotAfter
		}
	}
	return last
}

// Expiries returns when the certificates in force expire: "node", and with a CA "authority". l may be nil.
func (l *Live) Expiries() map[string]time.Time {
	if l == nil {
		return nil
	}
	now := l.current.Load()
	ends := map[string]time.Time{"node": now.cert.Leaf.NotAfter}
	if now.roots != nil {
		ends["authority"] = now.authorityEnd
	}
	return ends
}

// checkMark returns an error unless a certificate has NodeURI. The same authority also signs the certificates of
// clients, which must not get access to the rpc port.
func checkMark(leaf *x509.Certificate) error {
	for _, uri := range leaf.URIs {
		if uri.String() == NodeURI {
			return nil
		}
	}
	return fmt.Errorf(
		"%q is not the certificate of a node: it lacks the alternative name URI:%s that "+
			"'tiercel security certs node' gives",
		leaf.Subject.CommonName, NodeURI)
}

// verifyNode implements tls.Config.VerifyConnection, after the chain was verified.
func (l *Live) verifyNode(state tls.ConnectionState) error {
	if len(state.PeerCertificates) == 0 {
		return model.Errorf(model.CodeUnauthenticated, "verify a peer", "it has no certificate")
	}
	if err := checkMark(state.PeerCertificates[0]); err != nil {
		return err
	}
	return l.stillTrusts(state)
}

// stillTrusts returns an error unless a chain that a handshake has verified is valid now, and ends at a current
// authority. It checks no signature, so it is cheap enough to repeat for each established connection.
func (l *Live) stillTrusts(state tls.ConnectionState) error {
	now := l.now()
	authorities := l.current.Load().authorities
	// A managed node renews its own certificate, so ending its connections at the expiry would only disturb writes.
	expired := func(c *x509.Certificate) bool { return !l.managed && now.After(c.NotAfter) }
	for _, chain := range state.VerifiedChains {
		root := chain[len(chain)-1]
		if l.Withdrawn != nil && l.Withdrawn(root) {
			continue
		}
		if slices.ContainsFunc(authorities, root.Equal) && !slices.ContainsFunc(chain, expired) {
			return nil
		}
	}
	return model.Errorf(model.CodeUnauthenticated, "verify a peer",
		"its certificate has expired, or its authority was withdrawn")
}

// HTTP returns the TLS configuration of the API: TLS 1.2 and later, with forward secrecy and authenticated encryption
// only. Each connection gets the current certificate.
func (l *Live) HTTP() *tls.Config {
	config := &tls.Config{
		MinVersion: tls.VersionTLS12,
		CipherSuites: []uint16{
			tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
			tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
			tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
		},
		NextProtos:     []string{"http/1.1"},
		GetCertificate: l.chainFor,
	}
	if !l.files.Clients {
		return config
	}
	// This check is set on config and not only on strict, because the HTTP server takes it from there to repeat it for
	// established connections. The handshake uses the result of GetConfigForClient.
	config.VerifyConnection = l.stillTrusts
	strict := config.Clone()
	strict.ClientAuth = tls.RequireAndVerifyClientCert
	// ClientCAs has no callback, so each connection gets a configuration with the current authorities.
	config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		now := strict.Clone()
		now.ClientCAs = l.current.Load().roots
		return now, nil
	}
	return config
}

// Nodes returns a function that gives the current TLS configuration for both ends of a connection between nodes. It
// returns nil if l is nil or has no CA. All peers are Tiercel nodes, so it requires TLS 1.3.
func (l *Live) Nodes() func() *tls.Config {
	if l == nil || (l.files.CA == "" && !l.managed) {
		return nil
	}
	serverName := ""
	if l.managed { // any member can sign any name, so a host name would prove nothing
		serverName = NodeName
	}
	return func() *tls.Config {
		now := l.current.Load()
		return &tls.Config{
			MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{now.cert}, RootCAs: now.roots,
			ClientCAs: now.roots, ClientAuth: tls.RequireAndVerifyClientCert, VerifyConnection: l.verifyNode,
			ServerName: serverName,
		}
	}
}

// NodeOf returns the node to which a certificate is bound, or "" if any node may use it. Managed certificates are
// always bound, and those from files only if the operator has added the second URI.
func NodeOf(leaf *x509.Certificate) model.NodeID {
	for _, uri := range leaf.URIs {
		if id, found := strings.CutPrefix(uri.String(), NodeURI+"/"); found {
			return model.NodeID(id)
		}
	}
	return ""
}
