package serve

import (
	"context"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/services"
	"tiercel/internal/trust/audit"
	"tiercel/internal/trust/removals"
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
	// Each needs the other: the sealer finds its keys in the access table, whose S3 secrets only the sealer can
	// decrypt.
	s.identity.Unseal = s.sealer.Unseal
	return nil
}

// RotateSealingKey implements httpapi.Node.
func (s *serving) RotateSealingKey(ctx context.Context) (api.SealingRotation, error) {
	done, err := s.sealer.Rotate(ctx)
	return api.SealingRotation(done), err
}

// openRemovals rejects the removed nodes, if nodes authenticate each other. It must precede the start of the actors.
func (s *serving) openRemovals() (err error) {
	// There is no mutual TLS, so a removed node could claim any other id. certs may be nil.
	if s.secrets.certs.Nodes() == nil {
		return nil
	}
	s.removals, err = removals.Open(removals.Config{
		DataDir: s.cfg.DataDir, Identity: s.data.Dir.Identity, Cluster: s.client, Exclude: s.node.Exclude,
		Env: s.env, Log: s.log, Observe: func(status *messages.ClusterStatusReply) {
			if s.secrets.managed != nil {
				// A removed node knows the key of the authority. This feeds the warning that the cluster still trusts
				// it.
				s.secrets.managed.NoteRemovals(status, s.identity.Last())
			}
		},
	})
	if err == nil {
		s.services.Register(removals.Service, s.removals.Serve)
	}
	return err
}

// AwaitRemoval implements httpapi.Node.
func (s *serving) AwaitRemoval(ctx context.Context, node model.NodeID) error {
	if s.removals == nil || node == s.node.Node() { // members do not answer a removed node
		return nil
	}
	err := s.removals.Spread(ctx)
	if err != nil {
		s.log.Warn("not all nodes have stored the removal yet", "error", err)
	}
	return err
}

func (s *serving) isMaster() bool { return s.node.MasterTerm() != 0 }
