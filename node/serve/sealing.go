package serve

import (
	"context"

	"tiercel/httpapi/api"
	"tiercel/internal/env"
	"tiercel/internal/services"
	"tiercel/internal/trust/audit"
	"tiercel/internal/trust/sealing"
	"tiercel/messages"
)

// openSealing creates the node's services and its sealer.
func (s *serving) openSealing() (err error) {
	s.services = services.New(s.base, s.env, s.node.Node(), s.client.Cluster)
	s.sealer, err = sealing.New(sealing.Config{
		DataDir: s.cfg.DataDir, Keyring: s.secrets.keys, Rows: s.identity, Cluster: s.client,
		Env: s.env, Log: s.log, Master: s.isMaster,
	})
	if err != nil {
		return err
	}
	s.sealer.Register(s.services)
	s.services.Register(audit.Service, s.serveAudit)
	s.identity.Unseal = s.sealer.Unseal
	return nil
}

// RotateSealingKey implements httpapi.Node.
func (s *serving) RotateSealingKey(ctx context.Context) (api.SealingRotation, error) {
	done, err := s.sealer.Rotate(ctx)
	return api.SealingRotation(done), err
}

// excludeRemoved tells the network and the managed authority which nodes were removed, until ctx ends.
func (s *serving) excludeRemoved(ctx context.Context, e env.Env) error {
	read := func(ctx context.Context) (*messages.ClusterStatusReply, error) {
		status, err := s.client.Cluster(ctx)
		if err == nil && s.secrets.managed != nil {
			s.secrets.managed.NoteRemovals(status, s.identity.Last())
		}
		return status, err
	}
	services.FollowRemovals(ctx, e, read, s.node.Exclude)
	return nil
}

func (s *serving) isMaster() bool { return s.node.MasterTerm() != 0 }
