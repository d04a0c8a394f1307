package catalog

import (
	"slices"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/affected"
	rules "tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// manifestPage bounds the extents of one answer.
const manifestPage = 4096

// maxFindRows bounds the rows that one FindExtents scans.
const maxFindRows = 1024

// maxAffectedRows bounds the rows that one FindAffected scans.
const maxAffectedRows = 2048

// onLookup answers a lookup, or queues it until it can be answered.
func (c *Catalog) onLookup(ctx *runtime.Context, m *messages.Lookup) {
	if c.canAnswer(ctx, m) {
		c.answer(ctx, ctx.Sender(), m)
		return
	}
	// Without voters, this node has never received the log. It applies no entries, so the lookup would wait in vain.
	if c.cat != nil && len(c.conf.GetVoters()) == 0 {
		c.refuse(ctx, m, model.Errorf(model.CodeUnavailable, "lookup", "this node holds no catalog"))
		return
	}
	if m.ConfirmedBy != nil && len(m.Items) == 0 && ctx.Sender().GetAddress() == ctx.Self().GetAddress() {
		// A lookup without items is a probe. The local gateway sends one after this catalog was too slow for it.
		// Gateways repeat lookups with ConfirmedBy at the master after a short timeout, so the queued ones are no
		// longer needed.
		c.waiting = slices.DeleteFunc(c.waiting, func(w waitingLookup) bool { return w.req.ConfirmedBy != nil })
	}
	// Listings are shed at half the limit of other lookups, so that they cannot crowd those out.
	if len(c.waiting) >= maxWaiting.Get(ctx) && slices.ContainsFunc(m.Items, isListing) {
		return // the gateway repeats it
	}
	if len(c.waiting) >= 2*maxWaiting.Get(ctx) {
		c.refuse(ctx, m, model.Errorf(model.CodeOverloaded, "lookup",
			"too many lookups are waiting for the catalog to catch up"))
		return
	}
	c.waiting = append(c.waiting, waitingLookup{from: ctx.Sender(), req: m})
}

func (c *Catalog) answerWaiting(ctx *runtime.Context) {
	c.waiting = slices.DeleteFunc(c.waiting, func(w waitingLookup) bool {
		due := c.canAnswer(ctx, w.req)
		if due {
			c.answer(ctx, w.from, w.req)
		}
		return due
	})
}

func (c *Catalog) refuse(ctx *runtime.Context, m *messages.Lookup, err error) {
	refusal := messages.FromError(err)
	reply := &messages.LookupReply{Header: messages.ReplyHeader(m.Header)}
	for _, item := range m.Items {
		reply.Answers = append(reply.Answers, messages.RefusedAnswer(item, refusal))
	}
	ctx.ReplyBulk(reply)
}

// follows reports whether the index of a lookup belongs to this catalog's log. ConfirmedBy identifies the master that
// gave the index. After a takeover, or with restored disks, the same index can name different entries.
func (c *Catalog) follows(m *messages.Lookup) bool {
	return m.ConfirmedBy == nil || rules.Follows(c.cat.Cluster(), c.term, m.ConfirmedBy)
}

func (c *Catalog) answer(ctx *runtime.Context, to *actor.PID, m *messages.Lookup) {
	// An empty reply, whose Applied is 0, makes the gateway ask the master's catalog instead.
	if !c.follows(m) {
		ctx.Send(to, &messages.LookupReply{Header: messages.ReplyHeader(m.Header)})
		return
	}
	ctx.Meters().Lookups.Add(float64(len(m.Items)))
	if !c.offload(ctx, to, m) {
		c.answerHere(ctx, to, m)
	}
}

func (c *Catalog) answerHere(ctx *runtime.Context, to *actor.PID, m *messages.Lookup) {
	reply := &messages.LookupReply{
		Header: messages.ReplyHeader(m.Header), Applied: c.cat.Applied(),
		Answers: make([]*messages.LookupAnswer, 0, len(m.Items)),
	}
	for _, item := range m.Items {
		reply.Answers = append(reply.Answers, c.answerItem(ctx, item))
	}
	ctx.SendBulk(to, reply)
}

func (c *Catalog) answerItem(ctx *runtime.Context, item *messages.LookupItem) *messages.LookupAnswer {
	switch k := item.Kind.(type) {
	case *messages.LookupItem_Stat, *messages.LookupItem_Manifest, *messages.LookupItem_List,
		*messages.LookupItem_Query:
		return files{c.cat}.answer(item)
	case *messages.LookupItem_Status:
		return &messages.LookupAnswer{Kind: &messages.LookupAnswer_Status{Status: c.status(k.Status)}}
	case *messages.LookupItem_FindExtents:
		return &messages.LookupAnswer{
			Kind: &messages.LookupAnswer_FindExtents{FindExtents: c.findExtents(k.FindExtents)},
		}
	case *messages.LookupItem_DescribeVolumes:
		return &messages.LookupAnswer{
			Kind: &messages.LookupAnswer_DescribeVolumes{DescribeVolumes: c.describeVolumes(k.DescribeVolumes)},
		}
	case *messages.LookupItem_QuotaStand:
		return &messages.LookupAnswer{Kind: &messages.LookupAnswer_QuotaStand{QuotaStand: c.quotaUsage(k.QuotaStand)}}
	case *messages.LookupItem_ListTenants:
		return &messages.LookupAnswer{
			Kind: &messages.LookupAnswer_ListTenants{ListTenants: c.listTenants(k.ListTenants)},
		}
	case *messages.LookupItem_SurveyUsage:
		return &messages.LookupAnswer{
			Kind: &messages.LookupAnswer_SurveyUsage{SurveyUsage: c.surveyUsage(k.SurveyUsage)},
		}
	case *messages.LookupItem_Link:
		return &messages.LookupAnswer{Kind: &messages.LookupAnswer_Link{Link: c.readLink(ctx, k.Link)}}
	case *messages.LookupItem_FindAffected:
		return &messages.LookupAnswer{
			Kind: &messages.LookupAnswer_FindAffected{FindAffected: c.findAffected(k.FindAffected)},
		}
	}
	return &messages.LookupAnswer{}
}

func (c *Catalog) readLink(ctx *runtime.Context, m *messages.ReadLink) *messages.ReadLinkReply {
	// While there is a master, gateways send these lookups to its catalog, so the time is that of its clock.
	page, err := c.cat.ReadLink(m.Ref, m.Query, ctx.WallClock().UnixMilli())
	var extents []*messages.Extent
	for _, entry := range page.GetEntries() {
		extents = append(extents, entry.Row.GetExtents()...)
	}
	volumes := files{c.cat}.volumesOf(extents)
	return &messages.ReadLinkReply{
		Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err), Page: page, Volumes: volumes,
		Away: files{c.cat}.away(volumes), Locations: files{c.cat}.locations(volumes),
	}
}

// findExtents returns one page of the extents stored in the given volumes.
func (c *Catalog) findExtents(m *messages.FindExtents) *messages.FindExtentsReply {
	reply := &messages.FindExtentsReply{Header: messages.ReplyHeader(m.Header)}
	find := c.cat.LiveRecords
	// The caller wants only the records that are marked as needing another erasure scheme.
	if m.ToConvert {
		find = c.cat.MarkedRecords
	}
	reply.Found, reply.Next = find(m.Volumes, m.After, min(int(m.Rows), maxFindRows))
	return reply
}

// findAffected returns one page of the files with unreadable content.
func (c *Catalog) findAffected(m *messages.FindAffected) *messages.FindAffectedReply {
	p := affected.Files(c.cat, m.Tenant, m.After, int(min(m.Rows, maxAffectedRows)),
		int(min(m.Limit, model.MaxListLimit)))
	return &messages.FindAffectedReply{
		Header: messages.ReplyHeader(m.Header), Files: p.Files, Next: p.Next, Within: p.Within,
	}
}

// describeVolumes returns the rows of the requested volumes, and omits unknown ones.
func (c *Catalog) describeVolumes(m *messages.DescribeVolumes) *messages.DescribeVolumesReply {
	reply := &messages.DescribeVolumesReply{Header: messages.ReplyHeader(m.Header)}
	for _, id := range m.Volumes[:min(len(m.Volumes), manifestPage)] {
		if row, ok := c.cat.Volume(id); ok {
			reply.Volumes = append(reply.Volumes, row)
		}
	}
	reply.Away = files{c.cat}.away(reply.Volumes)
	reply.Locations = files{c.cat}.locations(reply.Volumes)
	return reply
}

func (c *Catalog) status(m *messages.ClusterStatus) *messages.ClusterStatusReply {
	// A request for a page of events gets nothing else.
	if m.Events != nil {
		return &messages.ClusterStatusReply{Header: messages.ReplyHeader(m.Header), Events: c.cat.Events(m.Events)}
	}
	nodes, workers := c.cat.Workers()
	volumes, changes := c.selectVolumes(m)
	conf, _ := messages.MarshalDeterministic(c.conf) // cannot fail: it was decoded from this format
	return &messages.ClusterStatusReply{
		Header: messages.ReplyHeader(m.Header), Cluster: c.cat.Cluster(), Totals: []*messages.TenantRow{c.cat.Totals()},
		Volumes: volumes, ConfState: conf, WorkerNodes: nodes, Workers: workers,
		Applied: c.cat.Applied(), StateHash: c.cat.StateHash(), RaftTerm: c.term, Jobs: c.cat.Jobs(),
		Tiers: c.cat.TierUse(), RemovedAt: c.cat.RemovedAt(),
		ExpireAfterMs: uint64(c.cat.ExpireAfter().Milliseconds()), Expiry: c.cat.Expiry(),
		Evictable: c.cat.Evictable(), VolumeTotals: c.cat.VolumeTotals(nodes), Changes: changes,
		Reviewing: c.cat.Reviewing(), MovesDue: c.cat.MovesDue(), ImagesPending: c.cat.ImagesPending(),
	}
}

// selectVolumes returns the volume rows of a status: one page of changes, the volumes on some nodes, or by default the
// open ones. An empty selection names no node, and so gets no rows.
func (c *Catalog) selectVolumes(m *messages.ClusterStatus) ([]*messages.VolumeRow, *messages.VolumeChanges) {
	switch {
	case m.Select.GetChangedSince() != nil:
		return c.cat.VolumeChanges(m.Select.ChangedSince, c.feedPage)
	case m.Select != nil:
		return c.cat.VolumesOn(m.Select.OnNodes...), nil
	}
	return c.cat.OpenVolumes(), nil
}
