package coordinator

import (
	"slices"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// route identifies the large writes that one node sends in one tier.
type route struct {
	tier  model.Tier
	entry string
}

// candidates returns the volumes with room for an item: those of its route if it is large, else the ordinary ones. full
// is as in withRoom.
func (c *Coordinator) candidates(item *messages.BeginItem) (fit []placement.Open, full bool) {
	tier := model.Tier(item.Tier)
	if item.LargeFrom != "" {
		routed := c.routes[route{tier, item.LargeFrom}]
		for _, o := range c.usable[tier] {
			if slices.Contains(routed, o.Volume) && !slices.Contains(item.Avoid, o.Volume) &&
				c.hasRoom(o.Volume, item) {
				fit = append(fit, o)
			}
		}
	}
	if len(fit) > 0 {
		return fit, false
	}
	return c.withRoom(c.ordinary(tier), item)
}

// ordinary returns the usable volumes of a tier that are not reserved for large writes, which the plan lists last.
func (c *Coordinator) ordinary(tier model.Tier) []placement.Open {
	open := c.usable[tier]
	if i := slices.IndexFunc(open, func(o placement.Open) bool { return o.Large }); i >= 0 {
		return open[:i]
	}
	return open
}

// requestRoute has volumes opened for a large item if its route has none, and reports whether the item should wait for
// them. A retry after a failure does not wait. A single node needs no routes.
func (c *Coordinator) requestRoute(ctx *runtime.Context, item *messages.BeginItem) (wait bool) {
	r := route{model.Tier(item.Tier), item.LargeFrom}
	if r.entry == "" || len(c.Nodes) == 1 || len(c.routes[r]) > 0 || !r.tier.Valid() ||
		!slices.Contains(c.Nodes, r.entry) {
		return false
	}
	if c.unrouted[r].IsZero() {
		c.unrouted[r] = ctx.Now()
		c.volumes.AddEntry(ctx, r.tier, r.entry)
	}
	return len(item.Avoid) == 0 && ctx.Now().Sub(c.unrouted[r]) < routeTimeout.Get(ctx)
}
