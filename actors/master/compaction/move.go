package compaction

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// moveStep is the current step of a move.
type moveStep uint8

const (
	moveWaiting   moveStep = iota // for bandwidth
	moveReading                   // from a verified copy
	moveBeginning                 // a volume is being asked for
	moveAppending                 // on its way to the primary
	moveProving                   // until every member has fsynced it
	moveCommitting
)

// compactProof is the interval at which the members' watermarks are polled.
const compactProof = 300 * time.Millisecond

// move is one extent on its way to another volume.
type move struct {
	id       uint64 // of the request, the item and the grant of every step
	named    *messages.NamedExtent
	step     moveStep
	began    time.Time // time of its first read
	since    time.Time // of the step
	tier     uint32
	sources  []string // copies that have not been tried
	body     []byte
	part     uint32   // from the header of the record
	target   uint64   // volume that was granted for it
	replicas []string // that must hold it
	proven   []string // members that have fsynced it
	extent   *messages.Extent
	proposal uint64
}

func (c *Compactor) start(ctx *runtime.Context, n *messages.NamedExtent) {
	row := c.rows[n.Extent.Volume]
	if row == nil || c.pass.failed[n.Extent.Volume] >= passFailures {
		return // the next pass finds it again
	}
	c.next++
	m := &move{id: c.next, named: n, tier: row.Tier, sources: c.sourcesOf(row), began: ctx.Now()}
	c.pass.moves = append(c.pass.moves, m)
	c.pass.bytes += n.Extent.BodyBytes
	c.to(ctx, m, moveWaiting)
	c.requestBandwidth(ctx, m)
}

// sourcesOf returns the copies to read from: verified ones first (local, then on healthy workers, then the rest), and
// damaged ones last. Reads verify checksums, and most of a damaged copy is usually intact.
func (c *Compactor) sourcesOf(row *messages.VolumeRow) []string {
	var here, healthy, others, damaged []string
	for _, m := range row.Members {
		i, known := slices.BinarySearch(c.nodes, m.Node)
		switch {
		case m.Damaged:
			damaged = append(damaged, m.Node)
		case !whole(m):
		case m.Node == c.cluster.GetMaster():
			here = append(here, m.Node)
		case known && c.workers[i].State == messages.WorkerState_HEALTHY:
			healthy = append(healthy, m.Node)
		default:
			others = append(others, m.Node)
		}
	}
	return slices.Concat(here, healthy, others, damaged)
}

func (c *Compactor) to(ctx *runtime.Context, m *move, step moveStep) {
	m.step, m.since = step, ctx.Now()
}

// moveOf returns the move with this id if it is at this step, and nil otherwise.
func (c *Compactor) moveOf(id uint64, step moveStep) *move {
	if c.pass == nil {
		return nil
	}
	i := slices.IndexFunc(c.pass.moves, func(m *move) bool { return m.id == id && m.step == step })
	if i < 0 {
		return nil
	}
	return c.pass.moves[i]
}

// readNext reads from the next copy, or gives the extent up for this pass.
func (c *Compactor) readNext(ctx *runtime.Context, m *move) {
	if len(m.sources) == 0 {
		if c.pass != nil {
			c.pass.failed[m.named.Extent.Volume]++
		}
		c.reportUnreadable(ctx, m)
		c.end(ctx, m)
		return
	}
	node := m.sources[0]
	m.sources = m.sources[1:]
	c.to(ctx, m, moveReading)
	ctx.Request(ctx.Runtime().Peer(model.NodeID(node), messages.WorkerPath), &messages.ReadExtent{
		Header: &messages.Header{Request: m.id}, Extent: m.named.Extent, To: m.named.Extent.BodyBytes,
		WithName: m.named.Tenant == "",
	})
}

// reportUnreadable reports a file with an extent that no copy can provide. It notifies the job in each pass, and logs
// an error once.
func (c *Compactor) reportUnreadable(ctx *runtime.Context, m *move) {
	at := m.named
	if !rules.Damaged(c.rows[at.Extent.Volume]) {
		return
	}
	ctx.Send(ctx.Runtime().Local(messages.RepairPath), &messages.FileUnread{
		Volume: at.Extent.Volume, Tenant: at.Tenant, Path: at.Path, Version: at.Version,
	})
	if !c.loggedUnreadable[at.Version] {
		if len(c.loggedUnreadable) >= maxLoggedUnreadable {
			clear(c.loggedUnreadable)
		}
		c.loggedUnreadable[at.Version] = true
		ctx.Log().Error("a piece of a file has no readable copy; delete the file or store it again",
			"tenant", at.Tenant, "path", at.Path, "version", at.Version, "volume", at.Extent.Volume,
			"offset", at.Extent.Offset)
	}
}

// onRead takes verified content and asks for a volume to put it in.
func (c *Compactor) onRead(ctx *runtime.Context, r *messages.ReadExtentReply) {
	m := c.moveOf(r.Header.GetRequest(), moveReading)
	if m == nil {
		return
	}
	if model.CodeOf(r.Error.Err("read")) == model.CodeCorrupt && whole(c.rows[m.named.Extent.Volume].MemberOn(r.Node)) {
		ctx.Send(ctx.Runtime().Peer(model.NodeID(r.Node), messages.WorkerPath), &messages.CheckCopy{
			Volume: m.named.Extent.Volume, Cause: "compaction met damage: " + r.Error.GetMessage(),
		})
	}
	if r.Error != nil || uint64(len(r.Body)) != m.named.Extent.BodyBytes {
		c.readNext(ctx, m)
		return
	}
	m.body = r.Body
	if m.named.Tenant == "" { // its owner is a manifest. The scan after a recovery needs a name in every header
		m.named, m.part = proto.CloneOf(m.named), r.Part
		m.named.Tenant, m.named.Path = r.Tenant, r.Path
	}
	c.to(ctx, m, moveBeginning)
	ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath), &messages.Begin{
		Header: &messages.Header{Request: m.id},
		Items: []*messages.BeginItem{
			{Item: m.id, Tier: m.tier, Bytes: uint64(len(m.body)), Tenant: m.named.Tenant, Reserved: true},
		},
	})
}

// onBegun sends the content to the primary of the volume that was granted. The record carries session 0, which no
// gateway uses. It becomes live only through the log.
func (c *Compactor) onBegun(ctx *runtime.Context, r *messages.BeginReply) {
	for _, g := range r.Grants {
		m := c.moveOf(g.Item, moveBeginning)
		if m == nil {
			continue
		}
		if g.Error != nil {
			c.end(ctx, m) // there is no room now; the next pass tries again
			continue
		}
		m.target, m.replicas = g.Volume, g.Members
		c.to(ctx, m, moveAppending)
		ctx.RequestBulk(ctx.Runtime().Peer(model.NodeID(g.Primary), messages.VolumePath(g.Volume, g.Generation)),
			&messages.AppendRecords{
				Header: &messages.Header{Request: m.id}, Volume: g.Volume, Generation: g.Generation,
				Items: []*messages.AppendItem{{
					Item: m.id, Tenant: m.named.Tenant, Path: m.named.Path, Part: m.part, Body: m.body,
				}},
			})
	}
}

func (c *Compactor) onAppended(ctx *runtime.Context, r *messages.AppendRecordsReply) {
	for _, item := range r.Items {
		m := c.moveOf(item.Item, moveAppending)
		if m == nil {
			continue
		}
		if item.Error != nil || item.Extent.GetBodyBytes() != m.named.Extent.BodyBytes {
			c.end(ctx, m)
			continue
		}
		m.extent, m.body, m.proven = item.Extent, nil, item.DurableOn
		c.proceed(ctx, m)
	}
}

// proceed commits once every member has fsynced the new record, even if the tier requires less of a write: the old
// copies, which will be dropped, were complete and durable.
func (c *Compactor) proceed(ctx *runtime.Context, m *move) {
	if slices.ContainsFunc(m.replicas, func(node string) bool { return !slices.Contains(m.proven, node) }) {
		c.prove(ctx, m)
		return
	}
	c.to(ctx, m, moveCommitting)
	cmd := &messages.Command{Kind: &messages.Command_MoveRecord{
		MoveRecord: &messages.MoveRecord{From: m.named.Extent, To: m.extent},
	}}
	if n := m.named; !n.Indexed {
		cmd.Kind = &messages.Command_MoveExtents{MoveExtents: &messages.MoveExtents{
			Tenant: n.Tenant, Path: n.Path, Version: n.Version, Upload: n.Upload,
			Moves: []*messages.ExtentMove{{Position: n.Position, From: n.Extent, To: m.extent}},
		}}
	}
	m.proposal = c.Propose(ctx, cmd, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		if c.pass != nil && !o.Dropped {
			c.pass.moved++ // a refusal counts too: the file has changed meanwhile
		}
		if m.named.Indexed && o.Result.GetId() != 0 { // further references are left
			c.proceed(ctx, m)
			return
		}
		c.end(ctx, m)
	})
}

// prove requests the watermarks of the members that have not confirmed the record.
func (c *Compactor) prove(ctx *runtime.Context, m *move) {
	c.to(ctx, m, moveProving)
	for _, node := range m.replicas {
		if !slices.Contains(m.proven, node) {
			ctx.Request(ctx.Runtime().Peer(model.NodeID(node), messages.WorkerPath), &messages.ReportVolumes{
				Header: &messages.Header{
					Request: m.id, EpochGeneration: c.cluster.GetGeneration(), EpochTerm: c.cfg.Term,
				},
				Volumes: []uint64{m.extent.Volume},
			})
		}
	}
}

// onHeld handles a member's report of its copy. A copy that takes no more records will not get this one soon, so the
// move ends, and does not hold up its pass.
func (c *Compactor) onHeld(ctx *runtime.Context, r *messages.ReportVolumesReply) {
	m := c.moveOf(r.Header.GetRequest(), moveProving)
	if m == nil || r.Error != nil || slices.Contains(m.proven, r.Node) {
		return
	}
	var v *messages.VolumeReport
	if len(r.Volumes) > 0 && r.Volumes[0].Volume == m.extent.Volume {
		v = r.Volumes[0]
	}
	switch {
	case v.GetGeneration() == m.extent.Generation && v.GetWatermark() >= m.extent.Offset+m.extent.RecordBytes:
		if m.proven = append(slices.Clone(m.proven), r.Node); len(m.proven) >= len(m.replicas) {
			c.proceed(ctx, m)
		}
	case v == nil || v.Fenced || v.Stopped && v.End < m.extent.Offset+m.extent.RecordBytes: // else it is being synced
		c.end(ctx, m)
	}
}
