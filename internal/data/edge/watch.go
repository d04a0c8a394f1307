package edge

import (
	"context"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Events returns a page of the cluster's events. Without a master it reads this node's catalog and reports unchecked:
// the newest events may be missing then, but none is wrong, because a catalog applies only committed entries.
func (c *Client) Events(ctx context.Context, q *messages.EventQuery) (_ *messages.EventPage, unchecked bool, _ error) {
	const op = "read events"
	question := &messages.ClusterStatus{Header: &messages.Header{}, Select: &messages.VolumeSelection{}, Events: q}
	ready, why := c.Ready()
	if ready {
		r, err := consult[*messages.ClusterStatusReply](ctx, c, op, question)
		return r.GetEvents(), r.GetUnchecked(), err
	}
	reply, err := c.cfg.Asker.Ask(ctx, c.cfg.Catalog, &messages.Lookup{
		Header: &messages.Header{},
		Items:  []*messages.LookupItem{{Kind: &messages.LookupItem_Status{Status: question}}},
	})
	if noActor(err) {
		return nil, false, model.Errorf(model.CodeUnavailable, op, "%s", why)
	}
	if err != nil {
		return nil, false, err
	}
	if r, _ := reply.(*messages.LookupReply); r.GetApplied() > 0 {
		return r.Answers[0].GetStatus().GetEvents(), true, nil
	}
	return nil, false, model.Errorf(model.CodeNoMaster, op, "this node has no copy of the log, so ask a voter: %s", why)
}

// History returns this node's copy of the cluster's history.
func (c *Client) History(ctx context.Context) (*messages.HistoryPoints, error) {
	reply, err := c.cfg.Asker.Ask(ctx, c.cfg.History, &messages.ReadHistory{Header: &messages.Header{}})
	r, _ := reply.(*messages.ReadHistoryReply)
	return r.GetPoints(), err
}

// AckAudit removes rows from the audit outbox.
func (c *Client) AckAudit(ctx context.Context, ack *messages.AckAudit) error {
	_, err := c.mutate(ctx, "acknowledge audit rows", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_AckAudit{AckAudit: ack},
	})
	return err
}

// SetFeed creates, changes or removes a change feed. It returns not_found for the removal of one that does not exist,
// and conflict if a limit on feeds is reached.
func (c *Client) SetFeed(ctx context.Context, set *messages.SetFeed) (*messages.CommandResult, error) {
	return c.mutate(ctx, "set feed", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Feed{Feed: set},
	})
}

// ChangeWebhooks changes the targets of webhooks or their subscriptions. It returns not_found for a target or a bucket
// that does not exist, and conflict if a limit is reached or the target has changed since it was read.
func (c *Client) ChangeWebhooks(ctx context.Context, change *messages.ChangeWebhooks) (*messages.CommandResult, error) {
	return c.mutate(ctx, "change webhooks", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Webhooks{Webhooks: change},
	})
}
