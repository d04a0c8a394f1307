package serve

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"tiercel/actors/runtime/live"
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
		Server: s.cfg, Identity: s.data.Dir.Identity(), Names: names, Keys: s.secrets.keys, Records: s.secrets.audit,
		Log: s.log,
	})
	if err != nil {
		return nil, err
	}
	s.secrets.managed, s.secrets.certs = managed, managed.Certs
	return managed, nil
}

// runManaged keeps the certificate current. It returns a channel that is closed when the node is ready, and has the
// certificate that clients expect.
func (s *serving) runManaged(failed chan<- error) <-chan struct{} {
	managed, ready := s.secrets.managed, make(chan struct{})
	if managed == nil {
		return s.ready
	}
	managed.Attach(authority.Cluster{
		Nodes: s.client, Rows: s.identity, Sealer: s.sealer, Services: s.services, Address: s.node.Address(),
		Ready: s.ready, Master: func() bool { return s.node.MasterTerm() != 0 },
	})
	s.secrets.watches.Go(func() {
		if err := managed.Run(s.secrets.base, func() { close(ready) }); err != nil {
			select {
			case failed <- err:
			case <-s.secrets.base.Done():
			}
		}
	})
	return ready
}

// awaitAuthority waits for ready at the first start of a managed node. Until then, a restored node has a sealing key
// with which a removed node could forge STS sessions.
func (s *serving) awaitAuthority(ready <-chan struct{}) {
	if s.secrets.managed != nil && s.secrets.managed.Ready() != nil {
		select {
		case <-ready:
		case <-s.secrets.base.Done():
		}
	}
}

// printJoinCommand prints the first join command, unless a log collector is likely to read stdout.
func (s *serving) printJoinCommand(stdout io.Writer) {
	if s.secrets.managed == nil || s.secrets.managed.FirstCommand() == "" {
		return
	}
	s.log.Info("other nodes join with the command in this file",
		"path", filepath.Join(s.cfg.DataDir, authority.CommandFile))
	if s.cfg.Audit.Collector != config.Stdout && s.cfg.LogFormat != "json" && os.Getenv("JOURNAL_STREAM") == "" &&
		os.Getenv("KUBERNETES_SERVICE_HOST") == "" {
		fmt.Fprintf(stdout, "To add a node, run this on it:\n%s\n", s.secrets.managed.FirstCommand())
	}
}
