package coordinator

import (
	"slices"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	rules "tiercel/cluster/volumes"
	"tiercel/messages"
)

// routeOf returns the route of an item if it is stored with a scheme.
func routeOf(item *messages.BeginItem, scheme model.Scheme) rules.Route {
	class := rules.Class{Tier: model.Tier(item.Tier), Scheme: scheme}
	return rules.Route{Class: class, Entry: messages.NodeOf(item.LargeFrom)}
}

// candidates returns the volumes with room for an item. It prefers those of its coded route, then any of its scheme,
// then those of its replicated route, and then the ordinary ones. full is as in withRoom.
func (c *Coordinator) candidates(item *messages.BeginItem) (fit []placement.Open, full bool) {
	// The files of the system tenant are the archive of the catalog, which may have its own volumes.
	if item.Tenant == model.SystemTenant {
		if fit = c.forArchive(item); len(fit) > 0 {
			return fit, false
		}
	}
	if scheme := model.Scheme(item.Erasure); scheme.Coded() {
		fit = c.fitting(item, scheme, true)
		if len(fit) == 0 {
			fit = c.fitting(item, scheme, false)
		}
	}
	if len(fit) == 0 && item.LargeFrom != "" {
		fit = c.fitting(item, model.Replicated, true)
	}
	if len(fit) > 0 {
		return fit, false
	}
	return c.withRoom(c.ordinary(model.Tier(item.Tier)), item)
}

// fitting returns the volumes of a scheme that have room for an item, and that it does not avoid.
func (c *Coordinator) fitting(item *messages.BeginItem, scheme model.Scheme, onRoute bool) (fit []placement.Open) {
	routed := c.routes[routeOf(item, scheme)]
	for _, o := range c.usable[model.Tier(item.Tier)] {
		g := c.usableByID[o.Volume]
		if (!onRoute || slices.Contains(routed, o.Volume)) && g.scheme == scheme && !g.widest && !g.archive &&
			!slices.Contains(item.Avoid, o.Volume) && c.hasRoom(o.Volume, item) {
			fit = append(fit, o)
		}
	}
	return fit
}

// forArchive returns the volumes of the archive that have room for an item. Without any, the item goes to an ordinary
// volume: a journal with one copy is better than none, and the archive replaces it later.
func (c *Coordinator) forArchive(item *messages.BeginItem) (fit []placement.Open) {
	for _, o := range c.usable[model.Tier(item.Tier)] {
		if c.usableByID[o.Volume].archive && c.hasRoom(o.Volume, item) {
			fit = append(fit, o)
		}
	}
	return fit
}

// awaitArchive reports whether an item of the archive should wait, because its volume is about to be opened.
func (c *Coordinator) awaitArchive(ctx *runtime.Context, item *messages.BeginItem) bool {
	r := rules.ArchiveRoute
	if item.Tenant != model.SystemTenant || len(c.routes[r]) > 0 || !c.volumes.ArchiveApart() {
		return false
	}
	if c.unrouted[r].IsZero() {
		c.unrouted[r] = ctx.Now()
	}
	return ctx.Now().Sub(c.unrouted[r]) < routeTimeout.Get(ctx)
}

// ordinary returns the usable volumes of a tier that are not reserved for large writes, which the plan lists last.
func (c *Coordinator) ordinary(tier model.Tier) []placement.Open {
	open := c.usable[tier]
	if i := slices.IndexFunc(open, func(o placement.Open) bool { return o.Large }); i >= 0 {
		return open[:i]
	}
	return open
}

// requestRoute has volumes of a scheme opened for a large or coded item if its route has none, and reports whether the
// item should wait for them. A retry after a failure does not wait. A single node needs only coded routes.
func (c *Coordinator) requestRoute(ctx *runtime.Context, item *messages.BeginItem, scheme model.Scheme) (wait bool) {
	r := routeOf(item, scheme)
	// Entry, scheme and tier come from the request, and each new route opens volumes. So the entry must be a known
	// worker. It is empty for the coded writes of compaction.
	_, known := slices.BinarySearch(c.Nodes, r.Entry)
	nodes := len(c.Nodes)
	if scheme.Coded() { // also workers that no round has seen yet, so that a new cluster codes its first write
		known = scheme.Valid() && (known || r.Entry == "" || !c.joined[r.Entry].IsZero())
		nodes += len(c.joined)
	}
	// A single host can place the fragments on its separate disks.
	codedOnDisks := scheme.Coded() && c.Cluster.GetSingleHost()
	if !known || (nodes == 1 && !codedOnDisks) || !r.Tier.Valid() {
		return false
	}
	return c.awaitRoute(ctx, item, r)
}

// awaitRoute keeps volumes open for a route, and reports whether an item should wait because it has none yet.
func (c *Coordinator) awaitRoute(ctx *runtime.Context, item *messages.BeginItem, r rules.Route) bool {
	added := c.volumes.KeepRoute(ctx, r)
	if len(c.routes[r]) > 0 {
		return false
	}
	// All writes of a route share one wait, so a route that gets no volume delays writes only once. A route that had
	// ended and is added again starts a new wait.
	if added || c.unrouted[r].IsZero() {
		c.unrouted[r] = ctx.Now()
	}
	// Avoid has the volumes on which the item has failed. Such a retry does not wait.
	return len(item.Avoid) == 0 && ctx.Now().Sub(c.unrouted[r]) < routeTimeout.Get(ctx)
}
