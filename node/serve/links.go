package serve

import (
	"context"

	"tiercel/cluster/license"
	"tiercel/internal/data/edge"
	"tiercel/internal/data/links"
	"tiercel/internal/trust/permit"
	"tiercel/messages"
)

// nodeLinks is the link service of a running node. It checks the licence before a new link contacts the other cluster.
type nodeLinks struct {
	*links.Service
	client *edge.Client
}

func (s *serving) newLinks() *nodeLinks {
	cfg := links.Config{Cluster: s.client, Env: s.env, Dial: s.secrets.peers.Dial, Log: s.log, Audit: s.auditLink}
	cfg.Uses = permit.Log{Watched: s.watched, Write: s.secrets.audit.Write}
	if s.cfg.Authenticates() {
		cfg.Policies = s.policies.All
	}
	return &nodeLinks{client: s.client, Service: links.New(cfg)}
}

// Plan implements httpapi.Links.
func (l *nodeLinks) Plan(ctx context.Context, asked *messages.LinkRow) (*messages.LinkBacklog, error) {
	if err := l.checkLicense(ctx); err != nil {
		return nil, err
	}
	return l.Service.Plan(ctx, asked)
}

// Add implements httpapi.Links.
func (l *nodeLinks) Add(ctx context.Context, asked *messages.LinkRow) (*messages.LinkStatus, error) {
	if err := l.checkLicense(ctx); err != nil {
		return nil, err
	}
	return l.Service.Add(ctx, asked)
}

func (l *nodeLinks) checkLicense(ctx context.Context) error {
	status, err := l.client.Cluster(ctx)
	if err != nil {
		return err
	}
	return license.Of(status.Cluster.GetLicense()).Deny(license.CrossDC).Err("add a link")
}
