package edge

import (
	"context"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Lifecycle returns the lifecycle rules of a tenant whose prefix begins with this one, in byte order.
func (c *Client) Lifecycle(ctx context.Context, tenant, prefix string) ([]*messages.LifecycleRule, error) {
	all, err := messages.AskAll(ctx, c, tenant, &messages.LifecycleQuery{Prefix: prefix})
	return all.GetRules(), err
}

// SetLifecycle replaces lifecycle rules, and returns how many it has removed. It returns invalid_argument for a bad
// rule, and license_denied for a move to a tier that is not licensed.
func (c *Client) SetLifecycle(ctx context.Context, set *messages.SetLifecycle) (removed int, err error) {
	if err := c.checkMoves(ctx, set); err != nil {
		return 0, err
	}
	res, err := c.mutate(ctx, "set lifecycle rules", &messages.EditVersions{
		Header: &messages.Header{}, Kind: &messages.EditVersions_Lifecycle{Lifecycle: set},
	})
	return int(res.GetId()), err
}

// LifecycleEffect returns what the rules would do to the files with the prefix of set, if set were applied. It changes
// nothing, and reads all those files.
func (c *Client) LifecycleEffect(ctx context.Context, set *messages.SetLifecycle) (*messages.LifecycleEffect, error) {
	if err := c.checkMoves(ctx, set); err != nil {
		return nil, err
	}
	sum := &messages.LifecycleEffect{}
	err := messages.AskPages(ctx, c, set.Tenant, &messages.EffectQuery{Prefix: set.Prefix, Change: set},
		func(page *messages.EffectPage) { sum.Add(page.Effect) })
	return sum, err
}

// checkMoves refuses rules that move files to a tier that is not licensed.
func (c *Client) checkMoves(ctx context.Context, set *messages.SetLifecycle) error {
	for _, rule := range set.Rules {
		if err := c.checkTier(ctx, model.Tier(rule.MoveToTier)); err != nil {
			return err
		}
	}
	return nil
}

// MoveDueFiles changes the tier of the files that lifecycle rules ask for, one file at a time, and calls failed for
// each that stays. It does nothing unless this node is the master. The catalog checks rule and version again when a
// change is committed.
func (c *Client) MoveDueFiles(ctx context.Context, failed func(*messages.DueMove, error)) error {
	return messages.AskPages(ctx, c, "", &messages.DueMovesQuery{}, func(page *messages.DueMovesPage) {
		for _, m := range page.Moves {
			s, err := c.statChecked(ctx, m.Tenant, m.Path)
			if err == nil {
				req := &model.RetierRequest{Tenant: m.Tenant, Tier: model.Tier(m.Tier), ByRule: true}
				err = c.retierOne(ctx, req, m.Path, s.Row, &model.RetierResult{})
			}
			switch model.CodeOf(err) {
			case model.CodeNotFound, model.CodeConflict, model.CodePreconditionFailed: // it has changed meanwhile
			default:
				if err != nil && ctx.Err() == nil {
					failed(m, err)
				}
			}
		}
	})
}
