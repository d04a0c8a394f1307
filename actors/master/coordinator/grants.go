package coordinator

import (
	"maps"
	"slices"
	"time"

	"tiercel/actors/master/coordinator/volumes"
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	rules "tiercel/cluster/volumes"
	"tiercel/messages"
)

// grant is what a write has to know of its volume.
type grant struct {
	generation         uint64
	scheme             model.Scheme
	replicas           []string
	replacementPending bool // a volume with more copies will soon replace it
	// As in rules.Usable.
	headroom, widest, archive bool
}

func (g grant) primaryNode() string { return messages.NodeOf(g.replicas[0]) }

// grant chooses a volume for a write, or returns why there is none.
func (c *Coordinator) grant(
	ctx *runtime.Context, session uint64, item *messages.BeginItem, given batchVolumes,
) *messages.BeginGrant {
	g := &messages.BeginGrant{Item: item.Item}
	tier, now := model.Tier(item.Tier), ctx.Now()
	open, full := c.candidates(item)
	open, home := c.atHome(session, item, open)
	narrow := false
	if item.Keeps != nil && len(open) > 0 {
		open, full = c.safeFor(item, open)
		narrow = len(open) == 0 && !full
	}
	i, ok := c.choose(now, open, item, given[batchOf(session, item)])
	switch {
	case ok && tier == model.TierCritical && c.standby.GetStanding() && !c.standby.GetInContact():
		g.Error = messages.FromError(model.Errorf(model.CodeInsufficientReplicas, "begin",
			"the standby is out of contact, and tier 1 is not acknowledged without it; "+
				"start it, or remove it from the cluster"))
	case ok && c.metadata.full && !item.Reserved:
		g.Error = messages.FromError(c.noRoom(c.withPins(
			"the disks of the voters or of tier 1 have no room for more metadata; delete files or add space"),
			c.freeing(item, now)))
	case ok && c.awaitDisks(now, tier, open[i].Volume),
		ok && tier == model.TierCritical && c.awaitCopies(now, open[i].Volume):
		g.Error = messages.FromError(model.Errorf(model.CodeUnavailable, "begin",
			"a volume with more copies is being opened"))
	case ok && c.awaitArchive(ctx, item):
		g.Error = messages.FromError(model.Errorf(model.CodeUnavailable, "begin",
			"a volume for the archive of the catalog is being opened"))
	case item.Erasure != 0 && c.requestRoute(ctx, item, model.Scheme(item.Erasure)),
		ok && item.LargeFrom != "" && !c.grants[open[i].Volume].scheme.Coded() &&
			c.requestRoute(ctx, item, model.Replicated),
		ok && c.awaitHome(ctx, item, home):
		g.Error = messages.FromError(model.Errorf(model.CodeUnavailable, "begin",
			"a volume for large writes is being opened"))
	case ok && c.awaitWidest(ctx, item, open[i].Volume):
		g.Error = messages.FromError(model.Errorf(model.CodeUnavailable, "begin",
			"a coded volume that survives enough losses is being opened"))
	case ok:
		gr := c.grants[open[i].Volume]
		if gr.widest {
			c.keepWidest(ctx, item) // for the next records
		}
		c.volumes.Granted(ctx, &volumes.Write{
			Volume: open[i].Volume, Replicas: gr.replicas, Bytes: gr.scheme.MemberBytes(item.Bytes),
			Lane:     rules.Lane{Class: rules.Class{Tier: tier, Scheme: gr.scheme}, Large: open[i].Large},
			Internal: session == 0 || item.Reserved || item.ForJob, Entry: item.LargeFrom,
		})
		c.take(tier, open[i].Volume, item.Bytes)
		c.granted(item)
		c.noteHome(session, item, gr.replicas)
		if item.Batch != 0 {
			given[batchOf(session, item)] = open[i].Volume
		}
		g.Volume, g.Generation, g.Primary, g.Members = open[i].Volume, gr.generation, gr.replicas[0], gr.replicas
		g.Erasure = uint32(gr.scheme)
	case narrow:
		g.Error = messages.FromError(c.requestWidest(ctx, item))
	case c.opening && !full:
		g.Error = messages.FromError(model.Errorf(model.CodeUnavailable, "begin",
			"a worker is still opening its disks"))
	case full && item.ForJob:
		g.Error = messages.FromError(c.noRoomForJob())
	case full && !item.Reserved && c.OthersHaveRoom(tier, ctx.Now()):
		c.volumes.Reconcile(ctx)
		g.Error = messages.FromError(model.Errorf(model.CodeUnavailable, "begin",
			"each open volume of tier %d has a replica on a full disk; others are being opened elsewhere", item.Tier))
	case full || c.AllFull():
		g.Error = messages.FromError(c.noRoom(c.whyFull(tier), c.freeing(item, now)))
	case c.AllFailing() != "":
		g.Error = messages.FromError(model.Errorf(model.CodeInsufficientReplicas, "begin",
			"no disk takes new content; that of %s", c.AllFailing()))
	case c.short[tier] != "" && tier == model.TierCritical:
		g.Error = messages.FromError(model.Errorf(model.CodeInsufficientReplicas, "begin", "%s", c.short[tier]))
	default:
		g.Error = messages.FromError(model.Errorf(model.CodeUnavailable, "begin",
			"no volume of tier %d takes writes at the moment; one is being opened", item.Tier))
	}
	return g
}

// onExplainPlacement adds to a request which volume the write would get, and leaves the answer to the placement actor.
func (c *Coordinator) onExplainPlacement(ctx *runtime.Context, m *messages.ExplainPlacement) {
	e := &messages.ExplainScores{
		Header: messages.ReplyHeader(m.Header), Request: m, Round: c.withBusy(c.volumes.Newest),
	}
	usable := c.usable[model.Tier(m.Tier)]
	for _, o := range usable {
		e.Usable = append(e.Usable, o.Volume)
	}
	slices.Sort(e.Usable)
	item := &messages.BeginItem{Tier: m.Tier, Bytes: m.Bytes}
	for i, row := range c.Rows {
		if m.Bytes > placement.LargeWriteBytes && row.State != messages.WorkerState_LEFT &&
			row.Address == ctx.Sender().GetAddress() {
			item.LargeFrom = c.Nodes[i]
		}
	}
	fit, _ := c.candidates(item)
	c.weigh(fit, item)
	if i, ok := placement.Choose(fit, nil); ok {
		e.Chosen = c.grants[fit[i].Volume].replicas
	}
	ctx.Forward(ctx.Runtime().Local(messages.PlacementPath), e)
}

// withBusy returns a copy of a round, which may be nil, that says which disks are busy now.
func (c *Coordinator) withBusy(round *messages.VolumeRound) *messages.VolumeRound {
	if round == nil {
		return nil
	}
	reached := maps.Clone(round.Reached)
	for _, disk := range c.Disks {
		if v, busy := reached[disk], c.volumes.Traffic.WhyBusy(disk); v != nil && busy != "" {
			reached[disk] = &messages.DiskView{Report: v.Report, GrantedBytes: v.GrantedBytes, Busy: busy}
		}
	}
	return &messages.VolumeRound{Status: round.Status, Reached: reached}
}

// SetUsable replaces the list of volumes that take writes. It keeps the outstanding bytes of each.
func (c *Coordinator) SetUsable(usable []rules.Usable, short map[model.Tier]string) {
	c.short = short
	load := make(map[uint64]int64)
	for _, tier := range model.Tiers {
		for _, o := range c.usable[tier] {
			load[o.Volume] = o.Outstanding
		}
	}
	clear(c.usable)
	clear(c.grants)
	clear(c.routes)
	for _, u := range usable {
		for _, r := range u.Routes {
			c.routes[r] = append(c.routes[r], u.Volume)
			delete(c.unrouted, r)
		}
		c.usable[u.Tier] = append(c.usable[u.Tier], placement.Open{
			Volume: u.Volume, Outstanding: load[u.Volume], End: int64(u.End), Reserve: u.Reserve, Large: u.Large,
			Deficit: u.Deficit,
		})
		c.grants[u.Volume] = grant{
			generation: u.Generation, replicas: u.Replicas, replacementPending: u.ReplacementPending,
			headroom: u.Headroom, scheme: u.Scheme, widest: u.Widest, archive: u.Archive,
		}
	}
}

// Withdraw stops granting a volume.
func (c *Coordinator) Withdraw(volume uint64) {
	for _, tier := range model.Tiers {
		c.usable[tier] = slices.DeleteFunc(c.usable[tier], func(o placement.Open) bool { return o.Volume == volume })
	}
	for r, routed := range c.routes {
		c.routes[r] = slices.DeleteFunc(routed, func(v uint64) bool { return v == volume })
	}
}

// RoundEnded rechecks after each round whether this master can serve.
func (c *Coordinator) RoundEnded(ctx *runtime.Context) {
	c.findOpening(ctx)
	maps.DeleteFunc(c.joined, func(node string, at time.Time) bool {
		return c.volumes.Newest.Reached[node].GetReport() != nil || ctx.Now().Sub(at) >= copiesTimeout
	})
	c.updateReady(ctx)
}
