package coordinator

import (
	"slices"

	"tiercel/actors/runtime"
	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	rules "tiercel/cluster/volumes"
	"tiercel/messages"
)

// safeFor returns the volumes in which content that a job moves survives as much as before (invariant 23): those of the
// preferred ones if there are any. full is true if there are such volumes, but none has room.
func (c *Coordinator) safeFor(item *messages.BeginItem, preferred []placement.Open) (fit []placement.Open, full bool) {
	tier, scheme := model.Tier(item.Tier), model.Scheme(item.Erasure)
	now := durability.FromMessage(item.Keeps)
	owed := c.Staying().Owed(now, durability.ShapeIn(c.Cluster, tier, scheme))
	among := func(open []placement.Open, scheme model.Scheme) []placement.Open {
		return slices.DeleteFunc(slices.Clone(open), func(o placement.Open) bool {
			g := c.grants[o.Volume]
			survives := c.Survival(g.scheme, g.replicas)
			return g.scheme != scheme || !survives.Keeps(owed) && !survives.Keeps(now)
		})
	}
	for _, s := range slices.Compact([]model.Scheme{scheme, model.Replicated}) {
		if fit = among(preferred, s); len(fit) > 0 {
			return fit, false
		}
		fit, noRoom := c.withRoom(among(c.usable[tier], s), item)
		if len(fit) > 0 {
			return fit, false
		}
		full = full || noRoom
	}
	return nil, full
}

// requestWidest has a widest volume opened for an item, and returns the error with which the item waits.
func (c *Coordinator) requestWidest(ctx *runtime.Context, item *messages.BeginItem) error {
	class := rules.Class{Tier: model.Tier(item.Tier), Scheme: model.Scheme(item.Erasure), Widest: true}
	if class.Scheme.Valid() || !class.Scheme.Coded() {
		c.volumes.KeepRoute(ctx, rules.Route{Class: class})
	}
	return model.Errorf(model.CodeUnavailable, "begin", "the content would survive fewer losses in any open volume of "+
		"tier %d, so it stays where it is until the hosts or disks that it needs take writes", item.Tier)
}
