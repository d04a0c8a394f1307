package gateway

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/proposal"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// maxBeginPathBytes makes a Begin fit into a message. Further writes go into the next one.
const maxBeginPathBytes = runtime.MaxMessageBytes / 2

// retryBegin asks for a volume again after a short pause.
type retryBegin struct{}

// retryLater schedules the retry of the writes in g.later. They share one timer: a retry can lead to several replies,
// so a timer for each reply would multiply.
func (g *Gateway) retryLater(ctx *runtime.Context) {
	if !g.retrying {
		g.retrying = true
		ctx.After(retryPause.Get(ctx), retryBegin{})
	}
}

// onRetryBegin requeues the writes that were refused a volume.
func (g *Gateway) onRetryBegin(ctx *runtime.Context) {
	g.begin = append(g.begin, g.later...)
	g.later, g.retrying = nil, false
	g.flushBegin(ctx)
}

// queueBegin asks for a volume for o's content with the next Begin. Writes that arrive while a Begin is in flight share
// the next one.
func (g *Gateway) queueBegin(ctx *runtime.Context, o *op) {
	g.forgetVolume(ctx, o)
	g.begin = append(g.begin, o)
	g.flushBegin(ctx)
}

// elsewhere retries o on another volume after its volume failed. If the same volume has failed o before, the master has
// no other, so the retry waits for retryPause.
func (g *Gateway) elsewhere(ctx *runtime.Context, o *op) {
	again := slices.Contains(o.avoid, o.volume)
	o.avoid = appendUnique(o.avoid, o.volume)
	if !again {
		g.queueBegin(ctx, o)
		return
	}
	g.forgetVolume(ctx, o)
	g.later = append(g.later, o)
	g.retryLater(ctx)
}

// forgetVolume resets o to needVolume and discards its extent and command.
func (g *Gateway) forgetVolume(ctx *runtime.Context, o *op) {
	g.to(ctx, o, needVolume)
	o.extent, o.volume = nil, 0
	g.forgetCommand(o)
}

// forgetCommand lets o propose a new command.
func (g *Gateway) forgetCommand(o *op) {
	o.command = nil
	if o.sequence != 0 {
		// The command has ended under this sequence. A duplicate may still be in flight, so o gets a new id: the
		// duplicate's reply must not be mistaken for that of the retry.
		g.window.done(o.sequence)
		o.sequence = 0
		delete(g.ops, o.id)
		g.nextID++
		o.id = g.nextID
		g.ops[o.id] = o
	}
}

func (g *Gateway) flushBegin(ctx *runtime.Context) {
	g.admitWaiting(ctx)
	if len(g.begin) == 0 || g.beginReq != 0 || !g.serving() || g.gathers(ctx) {
		return
	}
	g.stopGathering()
	most := maxBeginItems.Get(ctx)
	m := &messages.Begin{Session: g.session, Items: make([]*messages.BeginItem, 0, min(len(g.begin), most))}
	rest, pathBytes := g.begin[:0], 0
	for _, o := range g.begin {
		if g.ops[o.id] != o || o.state != needVolume {
			continue // answered meanwhile
		}
		if pathBytes += len(o.file.Path); len(m.Items) == most || pathBytes > maxBeginPathBytes {
			rest = append(rest, o)
			continue
		}
		g.resolveTier(o)
		o.wanted = g.schemeFor(o)
		o.large = o.large || o.wanted.Coded() || o.needs > largeBytes.Get(ctx)
		if !g.enterFlow(ctx, o) {
			continue
		}
		g.to(ctx, o, beginning)
		o.began = o.since
		item := &messages.BeginItem{
			Item: o.id, Tier: o.file.Tier, Bytes: uint64(len(o.body)), Tenant: o.file.Tenant, Avoid: o.avoid,
			Part: o.file.Part,
			Path: o.file.Path, Write: o.write, WriteBytes: o.needs, Upload: o.upload.inLog(), Batch: o.batch,
			ReserveOnly: o.opening, Erasure: uint32(o.wanted), ForJob: o.forJob(),
			Keeps: o.wholeFile().Conditions.GetKeeps(),
		}
		if o.appends == 0 { // later, a volume may still be reading the body, so it cannot be encoded again
			item.RulesVersion = o.file.RulesVersion
		}
		if o.large {
			item.LargeFrom = string(ctx.Runtime().Node())
		}
		if o.replaces != nil {
			item.Tenant = "" // no quota applies
		}
		m.Items = append(m.Items, item)
	}
	clear(g.begin[len(rest):])
	g.begin = rest
	if len(m.Items) == 0 {
		return
	}
	g.nextID++
	g.beginReq, g.beginAt = g.nextID, ctx.Now()
	m.Header = &messages.Header{Request: g.beginReq}
	ctx.Request(g.onMasterNode(ctx, messages.CoordinatorPath), m)
}

// onBegun sends each body to the volume that the master granted.
func (g *Gateway) onBegun(ctx *runtime.Context, m *messages.BeginReply) {
	if m.Header.GetRequest() == g.beginReq {
		g.beginReq = 0
	}
	var order []target
	batches := make(map[target]*messages.AppendRecords)
	bytes := make(map[target]int)
	retry := false
	for _, grant := range m.Grants {
		o, ok := g.ops[grant.Item]
		if !ok || o.state != beginning {
			g.strayGrant(ctx, grant, o)
			continue
		}
		g.noteReserved(o, grant.Reserved)
		if grant.Error != nil {
			retry = g.refused(ctx, o, grant.Error.Err("begin")) || retry
			continue
		}
		if o.opening {
			o.upload.singleNode = grant.SingleNode
			g.finish(ctx, o, nil, nil)
			continue
		}
		t := target{grant.Volume, grant.Generation, grant.Primary}
		b := batches[t]
		if b == nil || bytes[t]+len(o.body) > maxBulkBytes.Get(ctx) {
			if b == nil {
				order = append(order, t)
			} else {
				g.appendTo(ctx, t, b)
			}
			b = &messages.AppendRecords{Header: &messages.Header{}, Volume: t.volume, Generation: t.generation}
			batches[t], bytes[t] = b, 0
		}
		bytes[t] += len(o.body)
		o.volume, o.replicas, o.scheme = grant.Volume, grant.Members, model.Scheme(grant.Erasure)
		o.appends++
		o.setPrimary(t.primary)
		g.to(ctx, o, appending)
		item := &messages.AppendItem{
			Item: o.id, Tenant: o.file.Tenant, Path: o.file.Path, Session: g.session, Sequence: o.id,
			Part: uint32(o.part), Body: o.body, Encoding: o.encoding,
			SyncAll: o.forJob(), // its commit gives up a record that has all its copies
		}
		if o.replaces != nil { // as in compaction: the header names the old record, which was durable on all members
			item.NameOriginal(o.replaces)
		}
		b.Items = append(b.Items, item)
	}
	for _, t := range order {
		g.appendTo(ctx, t, batches[t])
	}
	if retry {
		g.retryLater(ctx)
	}
	g.flushBegin(ctx)
}

// target is a volume that content goes to.
type target struct {
	volume, generation uint64
	primary            string // a disk
}

// appendTo sends content to a volume's primary and watches it, so that the writes are retried immediately if it dies.
func (g *Gateway) appendTo(ctx *runtime.Context, t target, m *messages.AppendRecords) {
	pid := runtime.VolumeActor(ctx.Runtime(), t.primary, t.volume, t.generation)
	if key := pid.Address + "/" + pid.Id; g.watched[key] == 0 {
		g.watched[key] = t.volume
		ctx.Watch(pid)
	}
	g.beginTransfer(pid, m)
	ctx.RequestBulk(pid, m)
}

// onPrimaryGone retries the appends in flight to a dead primary on other volumes.
func (g *Gateway) onPrimaryGone(ctx *runtime.Context, m *actor.Terminated) {
	key := m.Who.Address + "/" + m.Who.Id
	volume := g.watched[key]
	delete(g.watched, key)
	for _, o := range g.inOrder() {
		if o.state == appending && o.volume == volume {
			g.elsewhere(ctx, o)
		}
	}
}

// refused handles an error from Begin or from an append, and reports whether o was requeued. The retry avoids a sealed
// volume. An error that a retry cannot fix fails the write.
func (g *Gateway) refused(ctx *runtime.Context, o *op, err error) (again bool) {
	switch model.CodeOf(err) {
	case model.CodeVolumeSealed:
		o.avoid = appendUnique(o.avoid, o.volume)
	case model.CodeUnavailable, model.CodeNoMaster, model.CodeStaleEpoch:
	case model.CodeInsufficientReplicas:
		o.refusal = err // returned if the deadline passes
	default:
		if model.ReasonOf(err) != model.ReasonReclaiming {
			g.fail(ctx, o, err)
			return false
		}
		o.refusal = err
	}
	g.to(ctx, o, needVolume)
	o.volume = 0
	o.leaveFlow()
	g.later = append(g.later, o)
	return true
}

// onAppended records the new extents and commits the writes that are first in their lanes.
func (g *Gateway) onAppended(ctx *runtime.Context, m *messages.AppendRecordsReply) {
	if t := g.transfers[m.Header.GetRequest()]; t != nil {
		t.arrived, t.progressAt = true, g.now
	}
	ready := make([]*op, 0, len(m.Items))
	retry := false
	for _, item := range m.Items {
		o, ok := g.ops[item.Item]
		if !ok || o.state != appending || o.volume != m.Volume {
			continue // answered meanwhile, or it went to another volume
		}
		if item.Error != nil {
			err := item.Error.Err("append")
			if blamesDisk(err, o.appends) {
				err = model.Errorf(model.CodeVolumeSealed, "append", "%w", err)
			}
			retry = g.refused(ctx, o, err) || retry
			continue
		}
		o.extent, o.durableOn, o.inSync, o.refusal = item.Extent, item.DurableOn, item.InSync, nil
		o.flow.progressAt = g.now
		o.leaveFlow()
		g.to(ctx, o, inLane)
		if g.atHead(o) {
			ready = append(ready, o)
		}
	}
	g.commit(ctx, ready)
	if g.admitWaiting(ctx) {
		g.flushBegin(ctx)
	}
	if retry {
		g.retryLater(ctx)
	}
}

// blamesDisk reports whether another disk may take a write whose append has failed. One full queue may be that of a
// hung disk, but several mean overload.
func blamesDisk(err error, appends int) bool {
	code := model.CodeOf(err)
	return code == model.CodeInternal || code == model.CodeCorrupt || code == model.CodeUnavailable ||
		code == model.CodeOverloaded && appends <= 2
}

// commit proposes ops that are at the head of their lanes, in one message. An op
// that was proposed before goes again under the same sequence.
func (g *Gateway) commit(ctx *runtime.Context, ops []*op) {
	if len(ops) == 0 || !g.serving() {
		return
	}
	m := &messages.Commit{Header: &messages.Header{}, Commands: make([]*messages.Command, 0, len(ops))}
	bytes, proposed := 0, ctx.WallClock().UnixMilli()
	for _, o := range ops {
		if g.ops[o.id] != o {
			continue
		}
		if o.command == nil {
			var err error
			if o.command, err = g.buildCommand(ctx, o); err != nil {
				g.fail(ctx, o, err)
				continue
			}
			o.sequence = g.window.next()
			o.command.Proposal, o.command.Session, o.command.Sequence = o.id, g.session, o.sequence
			o.command.ProposedUnixMs = proposed
		}
		g.to(ctx, o, committing)
		c := messages.CopyCommand(o.command) // a message must not change after it was sent
		c.LowWater, c.Reserved = g.window.low, g.reservationEndedBy(o)
		if bytes += messages.SizeAtMost(c); bytes > maxCommitBytes.Get(ctx) && len(m.Commands) > 0 {
			ctx.Request(g.onMasterNode(ctx, messages.CoordinatorPath), m)
			m, bytes = &messages.Commit{Header: &messages.Header{}}, messages.SizeAtMost(c)
		}
		m.Commands = append(m.Commands, c)
	}
	if len(m.Commands) > 0 {
		ctx.Request(g.onMasterNode(ctx, messages.CoordinatorPath), m)
	}
}

// buildCommand returns the command of an op in a form that all nodes of the cluster understand, or why it cannot be
// logged.
func (g *Gateway) buildCommand(ctx *runtime.Context, o *op) (*messages.Command, error) {
	cmd := o.build(o)
	if cmd == nil {
		return nil, uploadFailed()
	}
	cmd.Principal, cmd.Author = o.principal, o.author
	terms := proposal.Terms{Version: g.clusterVersion(), Added: g.cfg.Added}
	if o.content && g.master.Node == string(ctx.Runtime().Node()) {
		// The hot path. Its commands are far below the size limit, and reach the master without being encoded.
		return upgrade.Fit(terms.Added, cmd, terms.Version)
	}
	return proposal.Prepare(cmd, terms)
}

// onCommitted handles the outcomes of commands.
func (g *Gateway) onCommitted(ctx *runtime.Context, m *messages.CommitReply) {
	for _, out := range m.Outcomes {
		if out.Proposal == g.openID {
			g.onSessionOpened(ctx, out)
			continue
		}
		o, ok := g.ops[out.Proposal]
		if !ok || o.state != committing {
			continue
		}
		if out.Dropped {
			// It never entered the log; the same sequence goes again at the next sweep.
			o.since = ctx.Now().Add(retryPause.Get(ctx) - stepTimeout.Get(ctx))
			continue
		}
		o.index = out.Index
		g.pauseLane(ctx, o.bulkLane, time.Duration(out.PauseUs)*time.Microsecond)
		g.finishOrRetry(ctx, o, out.Result)
	}
}

// finishOrRetry ends an op by its result, or sends its content to another volume.
func (g *Gateway) finishOrRetry(ctx *runtime.Context, o *op, result *messages.CommandResult) {
	err := result.Err("commit")
	switch {
	case err == nil && o.replaces != nil && result.Id != 0: // further references are left
		g.forgetCommand(o)
		g.commit(ctx, []*op{o})
	case err == nil:
		g.finish(ctx, o, result, nil)
	case model.CodeOf(err) == model.CodeVolumeSealed && o.content:
		g.elsewhere(ctx, o)
	case model.CodeOf(err) == model.CodeOutcomeUnknown && model.ReasonOf(err) == "no_session":
		g.sessionLost(ctx)
	default:
		g.finish(ctx, o, result, err)
	}
}
