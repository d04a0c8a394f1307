package links

import (
	"context"

	"tiercel/cluster/link"
	"tiercel/messages"
)

// Held returns a page of the files that this cluster cannot send, each with the reason in its Pending.
func (s *Service) Held(ctx context.Context, name, after string, limit uint32) (*messages.LinkPage, error) {
	query := &messages.LinkQuery{
		Of: messages.LinkQuery_QUEUE, Queue: messages.LinkQueue_LINK_HELD, After: after, Limit: limit,
	}
	return s.cfg.Cluster.ReadLink(ctx, &messages.LinkRef{Name: name}, query, false)
}

// Missing returns a page of the files that the other cluster has offered, and that have not arrived.
func (s *Service) Missing(ctx context.Context, name, after string, limit uint32) (*messages.LinkPage, error) {
	query := &messages.LinkQuery{Of: messages.LinkQuery_MISSING, After: after, Limit: limit}
	return s.cfg.Cluster.ReadLink(ctx, &messages.LinkRef{Name: name}, query, false)
}

// Conflicts returns a page of the versions that lost a conflict in this cluster, at their link.ConflictPath.
func (s *Service) Conflicts(ctx context.Context, name, after string, limit uint32) (*messages.ListReply, error) {
	page, err := s.named(ctx, name)
	if err != nil {
		return nil, err
	}
	return s.cfg.Cluster.List(ctx, &messages.List{
		Tenant: page.Link.Scope.Tenant, Prefix: link.ConflictsDir(name), After: after, Limit: limit,
	})
}
