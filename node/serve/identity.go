package serve

import (
	"context"
	"net"
	"slices"

	"tiercel/internal/trust/certs"
	"tiercel/internal/trust/identity"
	"tiercel/internal/trust/issuers"
	"tiercel/internal/trust/sealing"
	"tiercel/node/localnode"
)

// clusterAccess implements backend.Access.
type clusterAccess struct {
	*identity.Directory
	*sealing.Sealer
}

// openIdentity creates the node's copy of the access table.
func (s *serving) openIdentity() {
	s.identity = identity.New(identity.Config{
		Cluster: s.client, Env: s.env, File: s.secrets.tokens.Table, FileStale: s.tokenFileStale,
	})
	s.issuers = issuers.New(s.env, s.identity)
	s.identity.AddBearer(s.issuers.Identify)
	s.publishLocal()
}

// awaitIdentity delays the ready line until the cluster's credentials work.
func (s *serving) awaitIdentity(ctx context.Context) {
	if !s.cfg.Authenticates() {
		return
	}
	if _, err := s.identity.Refresh(ctx); err != nil {
		s.log.Warn("this node has not read the cluster's credentials yet", "error", err)
	}
	s.retireUnconfigured()
}

// retireUnconfigured revokes the credentials of a token file or a root key that this start lacks, once the cluster has
// working credentials, or the other setting has an admin. Until then the operator may merely have forgotten the
// setting, and needs it to get in.
func (s *serving) retireUnconfigured() {
	if !s.cfg.Authenticates() {
		return
	}
	now := s.env.Now()
	if !s.identity.Last().HasUsableClient(now) && !s.secrets.tokens.Table().HasAdminEntry(now) {
		return
	}
	if names := s.secrets.tokens.RevokeUnconfigured(); len(names) > 0 {
		s.log.Warn("this node no longer has its token file or root key, and has revoked their credentials; "+
			"if that is a mistake, see 'tiercel security token-file reinstate --help'",
			"count", len(names), "first", names[0])
	}
}

// tokenFile returns the digest of the token file, or 0 without authentication. With authentication it is never 0, even
// without a token file. Other nodes rely on that to tell whether the cluster has credentials (clusterHasCredentials).
func (s *serving) tokenFile() uint64 {
	if !s.cfg.Authenticates() {
		return 0
	}
	return s.identity.File().Digest()
}

// publishLocal creates the local token, an admin token in the data directory for commands on this machine. Every node
// with authentication has one, unless it has a token file and no mutual TLS. With mutual TLS it adds no power, because
// a user who can read it can also read the node's key. The node also runs without it, for example on a full disk.
func (s *serving) publishLocal() {
	// The file of an earlier start must not stay, even if this start writes none.
	err := localnode.Remove(s.cfg.DataDir)
	files := certFiles(s.cfg)
	if s.cfg.Managed() {
		files.CA = s.cfg.ManagedCA()
	}
	// Without a token file, the local token is the only way to create the first token: a root key works only for S3.
	if s.cfg.Authenticates() && (files.CA != "" || s.cfg.AuthTokens == "") {
		url := s.httpURL(s.node.Address())
		local := &localnode.Node{Server: url, Advertised: url, CA: files.CA}
		// Loopback is better: a connection to the advertised address may pass a proxy or NAT.
		names, _ := certs.Names(files.Cert)
		for _, host := range []string{"localhost", "127.0.0.1"} {
			// A certificate from files must cover the host; a managed one always does. httpURL ignores the port given
			// here.
			if files.Cert == "" || slices.Contains(names, host) {
				local.Server = s.httpURL(net.JoinHostPort(host, "0"))
			}
		}
		// With a keyring, no secret may be on the disk in clear. The token is then handed out through a socket.
		if s.hasKeyring() {
			err = local.Listen()
		}
		if err == nil {
			err = local.Publish(s.cfg.DataDir)
		}
		if err == nil {
			s.secrets.local = local
			s.identity.AddBearer(local.Identify)
		}
	}
	if err != nil {
		s.log.Warn("cannot write the local token; commands on this machine need --token", "error", err)
	}
}
