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
	tier := model.Tier(item.Tier)
	scheme := model.Scheme(item.Erasure)
	owed := c.owed(item).Survives
	among := func(open []placement.Open, scheme model.Scheme) []placement.Open {
		return slices.DeleteFunc(slices.Clone(open), func(o placement.Open) bool {
			g := c.usableByID[o.Volume]
			// The volumes of the archive take only its own files, which belong to the system tenant.
			foreign := g.archive && item.Tenant != model.SystemTenant
			return foreign || g.scheme != scheme || !c.Survival(scheme, g.replicas).Keeps(owed)
		})
	}
	// The requested scheme comes first, and replicas are the fallback. Within each, all volumes of the tier are tried
	// if no preferred one is safe enough.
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

// owed returns what an item that a job moves must survive in its new volume: as much as now, or as much as its tier and
// scheme can on the disks that stay in the cluster.
func (c *Coordinator) owed(item *messages.BeginItem) rules.Owed {
	now := durability.FromMessage(item.Keeps)
	shape := durability.ShapeIn(c.Cluster, model.Tier(item.Tier), model.Scheme(item.Erasure))
	// Content from a single host survives more lost disks than lost hosts. While there are too few hosts, only a volume
	// whose members share hosts keeps that.
	shape = c.Staying().ForMove(c.Cluster, now, shape)
	return rules.Owed{Survives: c.Staying().Owed(now, shape), SharesHosts: shape.Domain() == durability.Disk}
}

// keepWidest keeps a widest volume open for items like this one, and returns its class.
func (c *Coordinator) keepWidest(ctx *runtime.Context, item *messages.BeginItem) rules.Class {
	class := rules.Class{Tier: model.Tier(item.Tier), Scheme: model.Scheme(item.Erasure), Widest: true}
	// The scheme comes from the request. A coded one that is not valid gets no volume.
	if class.Scheme.Valid() || !class.Scheme.Coded() {
		c.volumes.KeepRoute(ctx, rules.Route{Class: class})
	}
	return class
}

// awaitWidest reports whether a moved record should wait for a widest volume of its scheme, instead of going to the
// replicated volume that was chosen for it. safeFor chooses replicas if the open coded volumes would survive less, for
// example because they avoid a full disk. Replicas take more space, so compaction accepts them only if the record's
// rule wants them, or as a last resort for a retiring volume (Space.Accepts). The wait ends after routeTimeout.
func (c *Coordinator) awaitWidest(ctx *runtime.Context, item *messages.BeginItem, chosen uint64) bool {
	scheme := model.Scheme(item.Erasure)
	// Keeps is set only for content that a job moves, and only a coded scheme is valid.
	if item.Keeps == nil || !scheme.Valid() || c.usableByID[chosen].scheme == scheme {
		return false
	}
	class := rules.Class{Tier: model.Tier(item.Tier), Scheme: scheme, Widest: true}
	c.volumes.Owe(class, c.owed(item))
	return c.awaitRoute(ctx, item, rules.Route{Class: class})
}

// requestWidest has a widest volume opened for an item, and returns the error with which the item waits.
func (c *Coordinator) requestWidest(ctx *runtime.Context, item *messages.BeginItem) error {
	c.volumes.Owe(c.keepWidest(ctx, item), c.owed(item))
	return model.Errorf(model.CodeUnavailable, "begin", "the content would survive fewer losses in any open volume of "+
		"tier %d, so it stays where it is until the hosts or disks that it needs take writes", item.Tier)
}
