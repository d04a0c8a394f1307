package serve

import (
	"context"
	"time"

	"tiercel/cluster/model"
	"tiercel/httpapi/api"
	"tiercel/internal/services"
	"tiercel/internal/trust/sealing"
)

const (
	maintainSealingEvery = 2 * time.Second
	maintainSealingRetry = 5 * time.Second
	// The status lists all workers, so the nodes of a large cluster read it less often.
	excludeEvery          = 2 * time.Second
	excludeEveryPerWorker = 20 * time.Millisecond
)

// openSealing creates the node's services and its sealer, and keeps the sealing keys current.
func (s *serving) openSealing() (err error) {
	ctx := s.secrets.base
	s.services = services.New(ctx, s.node.Node(), s.client.Cluster)
	s.sealer, err = sealing.New(sealing.Config{
		DataDir: s.cfg.DataDir, Keyring: s.secrets.keys, Rows: s.identity, Cluster: s.client,
	})
	if err != nil {
		return err
	}
	s.sealer.Register(s.services)
	s.services.Register(auditService, s.serveAudit)
	s.identity.Unseal = s.sealer.Unseal
	first := s.identity.Changed()
	s.secrets.watches.Go(func() {
		select {
		case <-first:
		case <-ctx.Done():
		}
		for pause := time.Duration(0); sleep(ctx, pause); {
			pause = maintainSealingEvery
			if err := s.sealer.Maintain(ctx, time.Now(), s.node.MasterTerm() != 0); err != nil {
				s.log.Debug("cannot update the sealing keys", "error", err)
				pause = maintainSealingRetry
			}
		}
	})
	return nil
}

// RotateSealingKey implements httpapi.Node.
func (s *serving) RotateSealingKey(ctx context.Context) (api.SealingRotation, error) {
	done, err := s.sealer.Rotate(ctx)
	return api.SealingRotation(done), err
}

// excludeRemoved tells the network which nodes were removed. A removal is permanent, so a stale status does no harm.
func (s *serving) excludeRemoved() {
	for pause := time.Duration(0); s.secrets.certs.Nodes() != nil && sleep(s.secrets.base, pause); {
		status, err := s.client.Cluster(s.secrets.base)
		pause = excludeEvery + time.Duration(len(status.GetWorkers()))*excludeEveryPerWorker
		if err != nil {
			continue
		}
		for _, node := range services.Removed(status) {
			s.node.Exclude(model.NodeID(node))
		}
	}
}
