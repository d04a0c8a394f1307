package serve

import (
	"context"

	"tiercel/internal/identity"
	"tiercel/internal/sealing"
)

// clusterAccess implements backend.Access.
type clusterAccess struct {
	*identity.Directory
	*sealing.Sealer
}

// authenticates reports whether clients need credentials.
func (s *serving) authenticates() bool { return s.secrets.tokens != nil }

// openIdentity starts to follow the cluster's access table.
func (s *serving) openIdentity() {
	cfg := identity.Config{Cluster: s.client}
	if s.secrets.tokens != nil {
		cfg.File = s.secrets.tokens.Table
	}
	s.identity = identity.New(cfg)
	s.secrets.watches.Go(func() {
		select {
		case <-s.ready:
			s.identity.Run(s.secrets.base)
		case <-s.secrets.base.Done():
		}
	})
}

// awaitIdentity delays the ready line until the cluster's credentials work.
func (s *serving) awaitIdentity(ctx context.Context) {
	if !s.authenticates() {
		return
	}
	if _, err := s.identity.Refresh(ctx); err != nil {
		s.log.Warn("this node has not read the cluster's credentials yet", "error", err)
	}
}

// tokenFile returns the digest of the token file, or 0 without authentication.
func (s *serving) tokenFile() uint64 {
	if !s.authenticates() {
		return 0
	}
	return s.identity.File().Digest()
}
