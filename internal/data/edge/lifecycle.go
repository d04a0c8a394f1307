package edge

import (
	"context"
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/internal/data/credit"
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
	// For this command, Id is a count.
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

// MoveByRule changes the tier of a file that is due. The catalog checks rule and version again at the commit. grant
// blocks until up to that many bytes may be read, and returns how many.
func (c *Client) MoveByRule(ctx context.Context, m *messages.DueMove, grant func(bytes uint64) (uint64, error)) error {
	s, err := c.stat(ctx, &messages.Stat{
		Header: &messages.Header{CheckedOnly: true}, Tenant: m.Tenant, Path: m.Path, WithVolumes: true,
	})
	if err != nil || s.Row.Tier == m.Tier {
		return err
	}
	// The reader begins with an empty range. pacedReader extends it by each grant.
	content, err := c.reader(ctx, m.Tenant, m.Path, s.Row, 0, 0)
	if err != nil {
		return err
	}
	defer content.Close()
	content.source.NoPin = true // a slow job must not keep volumes from being dropped
	req := tierChange(m.Tenant, m.Path, s.Row, model.Tier(m.Tier))
	req.ByRule = true
	// The move is the cluster's own work, and does not use the tenant's share of body memory.
	req.MemoryOwner = model.SystemTenant
	req.Body = &pacedReader{content, s.Row.SizeBytes, grant}
	// Keeps is what the file survives now. Its new volumes must survive as much, if tier and scheme allow that.
	down := durability.Down{Disks: slices.Concat(s.Away, s.Faults.GetDisks())}
	req.Keeps = durability.OfFile(s.Volumes, durability.Listed(s.Locations, down))
	// The file keeps its modification time. The paced body arrives slowly, so it must not use credit.Whole, the reserve
	// for complete bodies.
	_, err = c.put(ctx, req, s.Row.ModifiedUnixMs, max(credit.Small, credit.For(c.weigh(req.Size))))
	return err
}

// pacedReader reads a file in granted ranges. It does not read ahead beyond them.
type pacedReader struct {
	content *contentReader
	size    uint64
	grant   func(bytes uint64) (uint64, error)
}

// Read implements io.Reader.
func (r *pacedReader) Read(p []byte) (n int, err error) {
	if c := r.content; c.at == c.end && uint64(c.at) < r.size {
		granted, err := r.grant(r.size - uint64(c.at))
		if err != nil {
			return 0, err
		}
		c.end += int64(granted)
	}
	return r.content.Read(p)
}
