package serve

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"tiercel/actors/runtime/live"
	"tiercel/internal/env"
	"tiercel/internal/trust/authority"
	"tiercel/node/config"
)

// openManaged gets the certificate of a managed node.
func (s *serving) openManaged(ctx context.Context) (_ live.Joins, err error) {
	if !s.cfg.Managed() {
		return nil, nil
	}
	names := s.cfg.CertificateNames(hostname())
	if ip := s.listener.Addr().(*net.TCPAddr).IP; !ip.IsUnspecified() { // httpURL has it even if --http is a name
		names = append(names, ip.String())
	}
	managed, err := authority.Open(ctx, authority.Config{
		Env: s.env, DataDir: s.cfg.DataDir, CAFile: s.cfg.ManagedCA(), Join: s.cfg.Join, JoinToken: s.cfg.JoinToken,
		TLSLifetime: s.cfg.TLSLifetime, Identity: s.data.Dir.Identity(), Names: names, Keys: s.secrets.keys,
		Wrappers: s.secrets.keys.Defaults, Records: s.secrets.audit, Log: s.log, InitialCA: s.cfg.InitialCA,
	})
	if err != nil {
		return nil, err
	}
	s.secrets.managed = managed
	s.secrets.certs = managed.Certs
	return managed, nil
}

// attachManaged connects a managed node to its cluster, and sets s.certified.
func (s *serving) attachManaged() {
	if s.secrets.managed == nil {
		// A node with certificates from files, or with none, has no certificate to wait for.
		s.certified = s.ready
		return
	}
	s.certified = make(chan struct{})
	s.secrets.managed.Attach(authority.Cluster{
		Nodes: s.client, Rows: s.identity, Sealer: s.sealer, Services: s.services, Address: s.node.Address(),
		Ready: s.ready, Master: s.isMaster,
	})
}

// renewCertificate keeps the certificate current until ctx ends. A node that cannot get its first one exits.
func (s *serving) renewCertificate(ctx context.Context, _ env.Env) error {
	if err := s.secrets.managed.Run(ctx, func() { close(s.certified) }); err != nil && ctx.Err() == nil {
		s.exit(err)
	}
	return nil
}

// awaitAuthority waits for the certificate at the first start of a managed node. Until then, a restored node has a
// sealing key with which a removed node could forge STS sessions.
func (s *serving) awaitAuthority() {
	// Ready returns an error, so this is true while the node is not ready.
	if s.secrets.managed != nil && s.secrets.managed.Ready() != nil {
		_ = s.env.Wait(s.base, s.certified) // when base ends, the server is shut down
	}
}

// printJoinCommand prints the first join command, unless a log collector is likely to read stdout.
func (s *serving) printJoinCommand(stdout io.Writer) {
	if s.secrets.managed == nil || s.secrets.managed.FirstCommand() == "" {
		return
	}
	// With a keyring, the join token must not be on the disk in clear, so there is no file to refer to.
	if s.hasKeyring() {
		s.log.Info("to add a node, get a token with 'tiercel access join-token create'")
	} else {
		s.log.Info("other nodes join with the command in this file",
			"path", filepath.Join(s.cfg.DataDir, authority.CommandFile))
	}
	// The command contains the join token, which must not end up in collected logs. systemd sets JOURNAL_STREAM, and
	// Kubernetes the other variable.
	if s.cfg.Audit.Collector != config.Stdout && s.cfg.LogFormat != "json" && os.Getenv("JOURNAL_STREAM") == "" &&
		os.Getenv("KUBERNETES_SERVICE_HOST") == "" {
		fmt.Fprintf(stdout, "To add a node, run this on it:\n%s\n", s.secrets.managed.FirstCommand())
	}
}
