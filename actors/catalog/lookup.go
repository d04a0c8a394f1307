package catalog

import (
	"slices"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/affected"
	rules "tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// manifestPage bounds the extents of one answer.
const manifestPage = 4096

// feedPage bounds the volume rows of one page of the change feed. Log entries are applied between two pages.
const feedPage = 1024

// maxFindRows bounds the rows that one FindExtents scans.
const maxFindRows = 1024

// maxAffectedRows bounds the rows that one FindAffected scans.
const maxAffectedRows = 2048

// onLookup answers a lookup, or queues it until the catalog has applied MinApplied.
func (c *Catalog) onLookup(ctx *runtime.Context, m *messages.Lookup) {
	if c.cat != nil && c.cat.Applied() >= m.MinApplied {
		c.answer(ctx, ctx.Sender(), m)
		return
	}
	if c.cat != nil && len(c.conf.GetVoters()) == 0 {
		c.refuse(ctx, m, model.Errorf(model.CodeUnavailable, "lookup", "this node holds no catalog"))
		return
	}
	if m.ConfirmedBy != nil && len(m.Items) == 0 {
		// A probe: the gateway no longer waits for its earlier lookups.
		c.waiting = slices.DeleteFunc(c.waiting, func(w waitingLookup) bool { return w.req.ConfirmedBy != nil })
	}
	if len(c.waiting) >= maxWaiting {
		c.refuse(ctx, m, model.Errorf(model.CodeOverloaded, "lookup",
			"too many lookups are waiting for the catalog to catch up"))
		return
	}
	c.waiting = append(c.waiting, waitingLookup{from: ctx.Sender(), req: m})
}

func (c *Catalog) answerWaiting(ctx *runtime.Context) {
	c.waiting = slices.DeleteFunc(c.waiting, func(w waitingLookup) bool {
		due := c.cat.Applied() >= w.req.MinApplied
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

func (c *Catalog) answer(ctx *runtime.Context, to *actor.PID, m *messages.Lookup) {
	if m.ConfirmedBy != nil && !rules.Follows(c.cat.Cluster(), c.term, m.ConfirmedBy) {
		ctx.Send(to, &messages.LookupReply{Header: messages.ReplyHeader(m.Header)})
		return
	}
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
	case *messages.LookupItem_Stat:
		return &messages.LookupAnswer{Kind: &messages.LookupAnswer_Stat{Stat: c.stat(k.Stat)}}
	case *messages.LookupItem_Manifest:
		return &messages.LookupAnswer{Kind: &messages.LookupAnswer_Manifest{Manifest: c.manifest(k.Manifest)}}
	case *messages.LookupItem_List:
		return &messages.LookupAnswer{Kind: &messages.LookupAnswer_List{List: c.list(k.List)}}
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

func (c *Catalog) stat(m *messages.Stat) *messages.StatReply {
	reply := &messages.StatReply{Header: messages.ReplyHeader(m.Header), Applied: c.cat.Applied()}
	row := c.cat.Version(m.Tenant, m.Path, m.VersionId)
	if row == nil || row.DeleteMarker {
		reply.Error = messages.FromError(c.missing(m, row))
		return reply
	}
	reply.Row = row
	if row.Manifest == 0 || c.lost(row.Extents) || m.WithVolumes {
		// A reader needs to know who holds the extents it is given.
		extents := row.Extents
		if row.Manifest != 0 {
			extents = c.cat.Manifest(row.Manifest, 0, int(row.ManifestExtents))
		}
		reply.Volumes = c.volumesOf(extents)
		reply.Away = c.away(reply.Volumes)
	}
	cluster := c.cat.Cluster()
	reply.EpochGeneration, reply.EpochTerm = cluster.GetGeneration(), cluster.GetTerm()
	if m.TierOf != "" {
		reply.TierOf = uint32(tier.NewTable(cluster.GetTiers()).For(m.TierOf))
		reply.ClusterVersion = cluster.GetClusterVersion()
	}
	reply.ReplicationFactor = cluster.GetReplicationFactor()
	reply.CopiesWanted = uint32(tier.Wanted(cluster.GetTiers(), model.Tier(row.Tier),
		int(cluster.GetReplicationFactor())))
	return reply
}

// missing returns the error of a Stat that found nothing, or a delete marker.
func (c *Catalog) missing(m *messages.Stat, marker *messages.FileRow) error {
	err := model.Errorf(model.CodeNotFound, "stat", "there is no file %s", m.Path)
	switch {
	case m.VersionId == 0:
		marker = c.cat.Newest(m.Tenant, m.Path)
	case marker == nil:
		err = model.Errorf(model.CodeNotFound, "stat", "%s has no such version; it may have expired", m.Path)
	default:
		err = model.Errorf(model.CodeNotFound, "stat",
			"this version of %s is a delete marker and has no content", m.Path)
	}
	if marker != nil {
		return err.With(model.DetailDeleteMarker, rules.MarkerName(marker))
	}
	return err
}

// lost reports whether any extent is known to be gone, so that the reader gets an explanation instead of a short file.
func (c *Catalog) lost(extents []*messages.Extent) bool {
	for _, e := range extents {
		if v, ok := c.cat.Volume(e.Volume); ok && len(v.Lost) > 0 && rules.ExtentState(v, e) != rules.ExtentOK {
			return true
		}
	}
	return false
}

// volumesOf returns the rows of the volumes that hold extents, each once.
func (c *Catalog) volumesOf(extents []*messages.Extent) []*messages.VolumeRow {
	var rows []*messages.VolumeRow
	seen := make(map[uint64]bool, 4)
	for _, e := range extents {
		if seen[e.Volume] {
			continue
		}
		seen[e.Volume] = true
		if v, ok := c.cat.Volume(e.Volume); ok {
			rows = append(rows, v)
		}
	}
	return rows
}

// away returns the members of the volumes that are down or have left. Readers need not wait for them.
func (c *Catalog) away(rows []*messages.VolumeRow) (nodes []string) {
	for _, row := range rows {
		for _, m := range row.Members {
			if w, ok := c.cat.Worker(m.Node); ok && w.State >= messages.WorkerState_UNREACHABLE &&
				!slices.Contains(nodes, m.Node) {
				nodes = append(nodes, m.Node)
			}
		}
	}
	return nodes
}

func (c *Catalog) manifest(m *messages.ReadManifest) *messages.ReadManifestReply {
	reply := &messages.ReadManifestReply{Header: messages.ReplyHeader(m.Header)}
	row := c.cat.Version(m.Tenant, m.Path, m.VersionId)
	if row == nil || row.Version != m.Version || row.Manifest == 0 {
		reply.Error = messages.FromError(model.Errorf(model.CodeNotFound, "read manifest",
			"version %d of %s is gone; it was overwritten, moved or deleted while it was being read",
			m.Version, m.Path))
		return reply
	}
	reply.Extents = c.cat.Manifest(row.Manifest, m.First, manifestPage)
	reply.Volumes = c.volumesOf(reply.Extents)
	reply.Away = c.away(reply.Volumes)
	return reply
}

func (c *Catalog) list(m *messages.List) *messages.ListReply {
	reply := c.cat.Page(m)
	reply.Header = messages.ReplyHeader(m.Header)
	return reply
}

func (c *Catalog) readLink(ctx *runtime.Context, m *messages.ReadLink) *messages.ReadLinkReply {
	page, err := c.cat.ReadLink(m.Ref, m.Query, ctx.WallClock().UnixMilli())
	var extents []*messages.Extent
	for _, entry := range page.GetEntries() {
		extents = append(extents, entry.Row.GetExtents()...)
	}
	volumes := c.volumesOf(extents)
	return &messages.ReadLinkReply{
		Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err), Page: page, Volumes: volumes,
		Away: c.away(volumes),
	}
}

// findExtents returns one page of the extents stored in the given volumes.
func (c *Catalog) findExtents(m *messages.FindExtents) *messages.FindExtentsReply {
	reply := &messages.FindExtentsReply{Header: messages.ReplyHeader(m.Header)}
	if c.cat.Indexed() {
		reply.Found, reply.Next = c.cat.LiveRecords(m.Volumes, m.After, min(int(m.Rows), maxFindRows))
		return reply
	}
	volumes := make(map[uint64]bool, len(m.Volumes))
	for _, id := range m.Volumes {
		volumes[id] = true
	}
	reply.Found, reply.Next = c.cat.Named(volumes, m.After, min(int(m.Rows), maxFindRows))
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
	reply.Away = c.away(reply.Volumes)
	return reply
}

func (c *Catalog) status(m *messages.ClusterStatus) *messages.ClusterStatusReply {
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
	}
}

func (c *Catalog) selectVolumes(m *messages.ClusterStatus) ([]*messages.VolumeRow, *messages.VolumeChanges) {
	switch {
	case m.Select.GetChangedSince() != nil:
		return c.cat.VolumeChanges(m.Select.ChangedSince, feedPage)
	case m.Select != nil:
		return c.cat.VolumesOn(m.Select.OnNodes...), nil
	case m.OpenVolumesOnly:
		return c.cat.OpenVolumes(), nil
	}
	return c.cat.Volumes(), nil // the gateway of an older node computes the totals itself
}
