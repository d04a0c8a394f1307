package compaction

import (
	"cmp"
	"slices"
	"time"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// moveStep is the current step of a move.
type moveStep uint8

const (
	moveWaiting   moveStep = iota // for bandwidth
	moveBeginning                 // a volume is being asked for
	moveDelayed                   // by the bandwidth limit of a member of that volume
	moveCopying                   // a disk reads and appends it
	moveProving                   // until every member has fsynced it
	moveCommitting
)

// move is one extent on its way to another volume. Its content never reaches this actor.
type move struct {
	id       uint64 // of the request, the item and the grant of every step
	pass     *pass
	named    *messages.NamedExtent
	step     moveStep
	began    time.Time           // when its bandwidth was granted, or it last made progress
	ordered  time.Time           // when the copy was ordered; zero once it is measured
	since    time.Time           // of the step
	row      *messages.VolumeRow // of the volume that it leaves
	form     rules.Target
	tried    []string             // sources, in order; the last is that of the current order
	target   *messages.BeginGrant // nil before the first grant
	proven   []string             // members that have fsynced it
	behind   map[string]uint64    // the watermarks of the other members
	extent   *messages.Extent
	proposal uint64
}

func (c *Compactor) start(ctx *runtime.Context, p *pass, n *messages.NamedExtent) {
	row := c.rows[n.Extent.Volume]
	b, movable := p.backoffs[n.Extent.Volume]
	if !movable || row == nil || n.Extent.Offset < b.from {
		return // a later pass finds it again
	}
	if p.failed[row.Id] >= passFailures {
		p.skipped[row.Id] = cmp.Or(p.skipped[row.Id], n.Extent.Offset)
		return
	}
	if !p.moved[row.Id] {
		p.moved[row.Id] = false
	}
	form, ok := c.targetOf(p, row, n)
	if !ok {
		return
	}
	c.next++
	m := &move{id: c.next, pass: p, named: n, row: row, form: form, began: ctx.Now(), behind: make(map[string]uint64)}
	c.moves = append(c.moves, m)
	p.moves++
	p.bytes += n.Extent.BodyBytes
	c.to(ctx, m, moveWaiting)
	c.requestBandwidth(ctx, m)
}

// sourcesOf returns the copies that a move has not tried: verified ones first (on the reader's node, on the source of
// its pass, on healthy disks, then the rest), and damaged ones last. Reads verify checksums, and most of a damaged copy
// is usually intact. All members of a coded volume are one source, without a name.
func (c *Compactor) sourcesOf(of *move, reader string) []string {
	if of.row.Scheme().Coded() {
		return []string{""}[len(of.tried):]
	}
	var here, healthy, others, damaged []string
	for _, m := range of.row.Members {
		i, known := slices.BinarySearch(c.nodes, messages.NodeOf(m.Disk))
		switch {
		case slices.Contains(of.tried, m.Disk):
		case c.space.Offline[m.Disk] && !c.space.Failed[m.Disk] && c.space.NeedsSalvage(of.row):
		// It would cost a timeout for each record.
		case m.Damaged:
			damaged = append(damaged, m.Disk)
		case !whole(m) && (m.Job != 0 || m.Absent || !c.space.NeedsSalvage(of.row)):
		case m.Disk != reader && (c.space.Offline[m.Disk] || c.space.Failed[m.Disk]):
			others = append(others, m.Disk)
		case messages.NodeOf(m.Disk) == messages.NodeOf(reader):
			here = append(here, m.Disk)
		case m.Disk == of.pass.Source:
			healthy = slices.Insert(healthy, 0, m.Disk)
		case known && c.workers[i].State == messages.WorkerState_HEALTHY:
			healthy = append(healthy, m.Disk)
		default:
			others = append(others, m.Disk)
		}
	}
	return slices.Concat(here, healthy, others, damaged)
}

func (c *Compactor) to(ctx *runtime.Context, m *move, step moveStep) {
	m.step, m.since = step, ctx.Now()
}

// moveOf returns the move with this id if it is at this step, and nil otherwise.
func (c *Compactor) moveOf(id uint64, step moveStep) *move {
	i := slices.IndexFunc(c.moves, func(m *move) bool { return m.id == id && m.step == step })
	if i < 0 {
		return nil
	}
	return c.moves[i]
}

// tryNext asks for a target volume if a source is left, or gives the extent up for this pass. Each attempt gets its own
// grant, because the previous target may have been sealed while a source was silent.
func (c *Compactor) tryNext(ctx *runtime.Context, m *move) {
	if len(c.sourcesOf(m, "")) == 0 {
		if ctx.Now().Sub(m.began) >= slowFailure || !c.space.NeedsSalvage(m.row) {
			m.pass.failed[m.row.Id]++
		}
		c.reportUnreadable(ctx, m)
		c.end(ctx, m)
		return
	}
	c.to(ctx, m, moveBeginning)
	ctx.Request(ctx.Runtime().Local(messages.CoordinatorPath), &messages.Begin{
		Header: &messages.Header{Request: m.id},
		Items: []*messages.BeginItem{{
			Item: m.id, Tier: m.row.Tier, Bytes: m.named.Extent.BodyBytes, Tenant: m.named.Tenant,
			Erasure: uint32(m.form.Scheme), Reserved: m.form.Reserved, LargeFrom: c.entryOf(m),
			Keeps: c.space.Keeps(m.row).Message(), Home: homeOf(m.row),
		}},
	})
}

// homeOf returns the disk of a volume with one copy, or "". Its records stay there, with the rest of their files.
func homeOf(row *messages.VolumeRow) string {
	if len(row.Members) != 1 || row.Scheme().Coded() {
		return ""
	}
	return row.Members[0].Disk
}

// beginAgain has the id of a move whose coded or widest volume was not open yet.
type beginAgain uint64

func (c *Compactor) onBeginAgain(ctx *runtime.Context, id beginAgain) {
	if m := c.moveOf(uint64(id), moveBeginning); m != nil {
		c.tryNext(ctx, m)
	}
}

// reportUnreadable reports a file with an extent that no copy can provide. It notifies the job in each pass, and logs
// an error once, unless an intact copy may return.
func (c *Compactor) reportUnreadable(ctx *runtime.Context, m *move) {
	at := m.named
	if !c.space.NeedsSalvage(c.rows[at.Extent.Volume]) {
		return
	}
	ctx.Send(ctx.Runtime().Local(messages.RepairPath), &messages.FileUnread{
		Volume: at.Extent.Volume, Tenant: at.Tenant, Path: at.Path, Version: at.Version,
	})
	if !c.loggedUnreadable[at.Version] && rules.Damaged(c.rows[at.Extent.Volume]) {
		if len(c.loggedUnreadable) >= maxLoggedUnreadable {
			clear(c.loggedUnreadable)
		}
		c.loggedUnreadable[at.Version] = true
		ctx.Log().Error("a piece of a file has no readable copy; delete the file or store it again",
			"tenant", at.Tenant, "path", at.Path, "version", at.Version, "volume", at.Extent.Volume,
			"offset", at.Extent.Offset)
	}
}

// onBegun continues with the moves that got a suitable volume.
func (c *Compactor) onBegun(ctx *runtime.Context, r *messages.BeginReply) {
	for _, g := range r.Grants {
		m := c.moveOf(g.Item, moveBeginning)
		switch {
		case m == nil:
			continue
		case g.Error.GetCode() == string(model.CodeUnavailable) && ctx.Now().Sub(m.began) < openLimit:
			ctx.After(openPause, beginAgain(m.id))
			continue
		case g.Error != nil:
			if ctx.Now().Sub(m.began) >= openLimit { // each further record of its volume would wait as long
				m.pass.failed[m.row.Id] = passFailures
			}
			c.end(ctx, m) // there is no place now; the next pass tries again
			continue
		case !c.space.Accepts(m.row, m.form, model.Scheme(m.named.Erasure), g):
			m.pass.failed[m.row.Id]++
			c.end(ctx, m)
			continue
		}
		c.awaitMembers(ctx, m, g)
	}
}

// orderCopy orders the primary of the granted volume to copy the record.
func (c *Compactor) orderCopy(ctx *runtime.Context, m *move) {
	g := m.target
	m.began, m.ordered = ctx.Now(), ctx.Now()
	sources := c.sourcesOf(m, g.Primary)
	if len(sources) == 0 { // the last one has just gone offline
		c.end(ctx, m)
		return
	}
	source := sources[0]
	m.tried = append(m.tried, source)
	c.to(ctx, m, moveCopying)
	ctx.Request(runtime.DiskActor(ctx.Runtime(), g.Primary), &messages.CopyRecord{
		Header: &messages.Header{
			Request: m.id, EpochGeneration: c.cfg.Generation, EpochTerm: c.cfg.Term,
			BudgetMs: readLimit.Milliseconds(),
		},
		Extent: m.named.Extent, Source: source, Tenant: m.named.Tenant, Path: m.named.Path,
		Volume: g.Volume, Generation: g.Generation, Erasure: m.row.Erasure,
		KeepOriginal: c.space.KeepsOriginal(m.row), MarkIndirect: c.cluster.GetClusterVersion() >= model.Version02,
		Holders: m.row.Holders(func(disk string) bool { return c.space.Offline[disk] }),
	})
}

// onProgress restarts the timeouts of copies that are advancing.
func (c *Compactor) onProgress(ctx *runtime.Context, p *messages.Progress) {
	for _, id := range p.Requests {
		if m := c.moveOf(id, moveCopying); m != nil {
			m.since, m.began = ctx.Now(), ctx.Now()
		}
	}
}

// onCopied handles the disk's reply. Only a failure of the source counts against the source.
func (c *Compactor) onCopied(ctx *runtime.Context, r *messages.CopyRecordReply) {
	m := c.moveOf(r.Header.GetRequest(), moveCopying)
	switch {
	case m == nil || r.Source != m.tried[len(m.tried)-1]:
	case r.Unread:
		volume := m.named.Extent.Volume
		if r.Error.GetCode() == string(model.CodeCorrupt) && whole(c.rows[volume].MemberOn(r.Source)) {
			ctx.Send(runtime.DiskActor(ctx.Runtime(), r.Source), &messages.CheckCopy{
				Volume: volume, Cause: "compaction met damage: " + r.Error.GetMessage(),
			})
		}
		c.tryNext(ctx, m)
	case r.Error != nil || r.Extent.GetVolume() != m.target.Volume ||
		r.Extent.GetBodyBytes() != m.named.Extent.BodyBytes:
		c.end(ctx, m)
	default:
		m.extent, m.proven = r.Extent, r.DurableOn
		if len(m.target.Members) == 1 { // the transfer has ended, and tier 3 syncs late
			c.measure(ctx, m)
		}
		c.proceed(ctx, m)
	}
}

// proceed commits once every member has fsynced the new record, even if the tier requires less of a write: the old
// copies, which will be dropped, were complete and durable.
func (c *Compactor) proceed(ctx *runtime.Context, m *move) {
	if slices.ContainsFunc(m.target.Members, func(disk string) bool { return !slices.Contains(m.proven, disk) }) {
		c.prove(ctx, m)
		return
	}
	c.measure(ctx, m)
	c.to(ctx, m, moveCommitting)
	cmd := &messages.Command{Kind: &messages.Command_MoveRecord{
		MoveRecord: &messages.MoveRecord{From: m.named.Extent, To: m.extent},
	}}
	m.proposal = c.Propose(ctx, cmd, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		if !o.Dropped {
			m.pass.moved[m.row.Id] = true // a refusal counts too: the file has changed meanwhile
		}
		if o.Result.GetId() != 0 { // further references are left
			c.proceed(ctx, m)
			return
		}
		c.end(ctx, m)
	})
}

// prove requests the watermarks of the members that have not confirmed the record.
func (c *Compactor) prove(ctx *runtime.Context, m *move) {
	c.to(ctx, m, moveProving)
	for _, disk := range m.target.Members {
		if !slices.Contains(m.proven, disk) {
			ctx.Request(runtime.DiskActor(ctx.Runtime(), disk), &messages.ReportVolumes{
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
	if m == nil || r.Error != nil || slices.Contains(m.proven, r.Disk) {
		return
	}
	var v *messages.VolumeReport
	if len(r.Volumes) > 0 && r.Volumes[0].Volume == m.extent.Volume {
		v = r.Volumes[0]
	}
	switch {
	case v.GetGeneration() == m.extent.Generation && v.GetWatermark() >= m.extent.Offset+m.extent.RecordBytes:
		if m.proven = append(slices.Clone(m.proven), r.Disk); len(m.proven) >= len(m.target.Members) {
			c.proceed(ctx, m)
		}
	case v == nil || v.Fenced || v.Stopped && v.End < m.extent.Offset+m.extent.RecordBytes: // else it is being synced
		c.end(ctx, m)
	case v.Watermark > m.behind[r.Disk]:
		m.behind[r.Disk], m.began = v.Watermark, ctx.Now()
	}
}
