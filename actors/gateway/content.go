package gateway

import (
	"slices"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/checksum"
)

// A write with content takes three round trips. Each carries the items of many writes:
//
//	flushBegin ── Begin ──▶ coordinator         onBegun gets a volume for each write
//	onBegun ── AppendRecords ──▶ its primary    onAppended gets the extents, which locate the stored records
//	commit ── Commit ──▶ coordinator            onCommitted gets the outcomes from the log
//
// The first two can be repeated freely, because a record to which no command refers is only dead space. A command is
// repeated only under its sequence. Replies may be late or duplicated, so each handler checks that the op still exists
// and is in the state that waits for that reply.

// maxBeginPathBytes limits the paths in one Begin, so that it fits into a message.
const maxBeginPathBytes = runtime.MaxMessageBytes / 2

// queueBegin starts o from the beginning: it asks for a volume with the next Begin.
func (g *Gateway) queueBegin(ctx *runtime.Context, o *op) {
	g.forgetVolume(ctx, o)
	g.beginQueue = append(g.beginQueue, o)
	g.flushBegin(ctx)
}

// retryOnAnotherVolume starts o again after its volume has failed or was sealed.
func (g *Gateway) retryOnAnotherVolume(ctx *runtime.Context, o *op) {
	failedBefore := slices.Contains(o.avoid, o.volume)
	o.avoid = appendUnique(o.avoid, o.volume)
	if !failedBefore {
		g.queueBegin(ctx, o)
		return
	}
	// The master has granted a volume that o asked to avoid, so it has no other yet. An immediate retry would spin.
	g.forgetVolume(ctx, o)
	g.retryQueue = append(g.retryQueue, o)
	g.scheduleRetry(ctx)
}

// retryBegin is the timer after which the writes in retryQueue ask for a volume again.
type retryBegin struct{}

// scheduleRetry sets the timer for retryQueue, unless it is set. All writes share it: one retry can lead to several
// replies, so timers for each reply would multiply.
func (g *Gateway) scheduleRetry(ctx *runtime.Context) {
	if !g.retryTimerSet {
		g.retryTimerSet = true
		ctx.After(retryPause.Get(ctx), retryBegin{})
	}
}

func (g *Gateway) onRetryBegin(ctx *runtime.Context) {
	g.beginQueue = append(g.beginQueue, g.retryQueue...)
	g.retryQueue = nil
	g.retryTimerSet = false
	g.flushBegin(ctx)
}

// forgetVolume resets o to needVolume, and discards its extent and the command that refers to it.
func (g *Gateway) forgetVolume(ctx *runtime.Context, o *op) {
	g.setState(ctx, o, needVolume)
	o.extent = nil
	o.volume = 0
	g.forgetCommand(o)
}

// forgetCommand lets o propose a new command. If it has proposed one, the outcome of that must be known.
func (g *Gateway) forgetCommand(o *op) {
	o.command = nil
	if o.sequence == 0 {
		return
	}
	g.sequences.done(o.sequence)
	o.sequence = 0

	// Outcomes are matched by the op's id, and a duplicate of the old outcome may still be in flight. Under the same
	// id, a late rejection would pass for the outcome of the new command, and the write could be applied twice.
	delete(g.ops, o.id)
	g.nextID++
	o.id = g.nextID
	g.ops[o.id] = o
}

// flushBegin sends a Begin for the queued writes, if one may be sent now. Only one is in flight at a time, so the
// writes that arrive meanwhile share the next one. Small writes may also wait briefly for others (gathers).
func (g *Gateway) flushBegin(ctx *runtime.Context) {
	g.admitWaiting(ctx) // queues the writes for which their flow has room again
	if len(g.beginQueue) == 0 || g.beginRequest != 0 || !g.serving() || g.gathers(ctx) {
		return
	}
	g.stopGathering()

	maxItems := maxBeginItems.Get(ctx)
	begin := &messages.Begin{
		Session: g.session, Items: make([]*messages.BeginItem, 0, min(len(g.beginQueue), maxItems)),
	}
	leftOver := g.beginQueue[:0] // filters in place
	pathBytes := 0
	for _, o := range g.beginQueue {
		if !g.inProgress(o) || o.state != needVolume {
			continue // it was answered or has moved on since it was queued
		}
		pathBytes += len(o.file.Path)
		if len(begin.Items) == maxItems || pathBytes > maxBeginPathBytes {
			leftOver = append(leftOver, o)
			continue
		}

		// Tier and scheme depend on the master's announcement, so they are chosen only now. They select the flow. A
		// coded write counts as large whatever its size, and a write stays large in its retries.
		g.resolveTier(o)
		o.wantedScheme = g.schemeFor(o)
		o.large = o.large || o.wantedScheme.Coded() || o.writeBytes > largeBytes.Get(ctx)
		if !g.enterFlow(ctx, o) {
			continue // it waits in its flow, until admitWaiting queues it again
		}

		g.setState(ctx, o, beginning)
		o.began = o.since
		begin.Items = append(begin.Items, beginItem(ctx, o))
	}
	clear(g.beginQueue[len(leftOver):]) // the array must not keep finished ops alive
	g.beginQueue = leftOver
	if len(begin.Items) == 0 {
		return
	}

	g.nextID++
	g.beginRequest = g.nextID
	g.beginAt = ctx.Now()
	begin.Header = &messages.Header{Request: g.beginRequest}
	ctx.Request(g.onMasterNode(ctx, messages.CoordinatorPath), begin)
}

// beginItem returns o's request for a volume and for a quota reservation.
func beginItem(ctx *runtime.Context, o *op) *messages.BeginItem {
	item := &messages.BeginItem{
		Item: o.id, Tenant: o.file.Tenant, Path: o.file.Path, Part: o.file.Part,
		// For the choice of the volume.
		Tier: o.file.Tier, Bytes: uint64(len(o.body)), Erasure: uint32(o.wantedScheme), Avoid: o.avoid, Batch: o.batch,
		ForJob: o.forJob(), Keeps: o.wholeFile().Conditions.GetKeeps(),
		// For the reservation, which covers the whole file.
		Write: o.write, WriteBytes: o.writeBytes, Upload: o.upload.inLog(), ReserveOnly: o.opensUpload,
	}
	// If the body was encoded under outdated rules, the master rejects it, and the caller encodes it again in place.
	// That is impossible once a volume may be reading the body, so the check is only asked for before the first append.
	if o.appends == 0 {
		item.RulesVersion = o.file.RulesVersion
	}
	if o.large {
		item.LargeFrom = string(ctx.Runtime().Node()) // the master prefers a primary on this node
	} else {
		item.SmallFrom = string(ctx.Runtime().Node()) // likewise, if the other nodes are far away
	}
	if o.replaces != nil {
		item.Tenant = "" // a rewritten record changes no file, so no quota applies
	}
	return item
}

// appendTarget is an open volume, and the disk of its primary.
type appendTarget struct {
	volume, generation uint64
	primary            string
}

// onBegun sends each body to the volume that the master has granted. The bodies for one volume share a message, up to
// maxBulkBytes, and so one group commit.
func (g *Gateway) onBegun(ctx *runtime.Context, reply *messages.BeginReply) {
	// The grants of an older Begin are still usable, but only the newest one frees the way for the next.
	if reply.Header.GetRequest() == g.beginRequest {
		g.beginRequest = 0
	}

	var targets []appendTarget // the keys of batches, in a deterministic order
	batches := make(map[appendTarget]*messages.AppendRecords)
	batchBytes := make(map[appendTarget]int)
	anyRequeued := false
	for _, grant := range reply.Grants {
		o, ok := g.ops[grant.Item]
		if !ok || o.state != beginning {
			g.strayGrant(ctx, grant, o) // its quota reservation must not leak
			continue
		}
		g.noteReserved(o, grant.Reserved)
		if grant.Error != nil {
			if g.requeueOrFail(ctx, o, grant.Error.Err("begin")) {
				anyRequeued = true
			}
			continue
		}
		if o.opensUpload { // it has no content, and needed only the reservation
			o.upload.singleNode = grant.SingleNode
			g.finish(ctx, o, nil, nil)
			continue
		}

		// Followers reject a body that does not match its checksums, and that stops their volume. If the damage is in
		// this node's memory, each retry would stop another one.
		if o.appends > 0 && len(o.checksums) > 0 && !checksum.Match(o.checksums, o.body) {
			g.fail(ctx, o, model.Errorf(model.CodeUnavailable, "append",
				"the content was damaged in the memory of this node; nothing was stored, send the file again"))
			continue
		}

		target := appendTarget{grant.Volume, grant.Generation, grant.Primary}
		batch := batches[target]
		if batch == nil {
			targets = append(targets, target)
		} else if batchBytes[target]+len(o.body) > maxBulkBytes.Get(ctx) {
			g.sendAppend(ctx, target, batch)
			batch = nil
		}
		if batch == nil {
			batch = &messages.AppendRecords{
				Header: &messages.Header{}, Volume: target.volume, Generation: target.generation,
			}
			batches[target] = batch
			batchBytes[target] = 0
		}
		batchBytes[target] += len(o.body)
		batch.Items = append(batch.Items, g.startAppend(ctx, o, grant))
	}

	for _, target := range targets {
		g.sendAppend(ctx, target, batches[target])
	}
	if anyRequeued {
		g.scheduleRetry(ctx)
	}
	g.flushBegin(ctx)
}

// startAppend moves o to the state appending, and returns its item for the granted volume.
func (g *Gateway) startAppend(ctx *runtime.Context, o *op, grant *messages.BeginGrant) *messages.AppendItem {
	o.volume = grant.Volume
	o.replicas = grant.Members
	o.scheme = model.Scheme(grant.Erasure)
	o.appends++
	o.setPrimary(grant.Primary)
	g.setState(ctx, o, appending)

	item := &messages.AppendItem{
		Item: o.id, Tenant: o.file.Tenant, Path: o.file.Path, Body: o.body, Encoding: o.encoding,
		BlockChecksums: o.checksums,
		// These only label the record's header. Sequence is not that of the command, which o does not have yet.
		Session: g.session, Sequence: o.id, Part: uint32(o.part),
		// The commit of a job gives up a record that has all its copies, so all members must sync the new one first,
		// even in a tier that does not wait for them.
		SyncAll: o.forJob(),
	}
	if o.replaces != nil {
		// As in compaction, the header names the old record. The scan after a recovery then knows this one as a copy.
		item.NameOriginal(o.replaces)
	}
	return item
}

// sendAppend sends content to a volume's primary. It watches that actor, so that the writes are retried without waiting
// for a timeout if it dies.
func (g *Gateway) sendAppend(ctx *runtime.Context, target appendTarget, batch *messages.AppendRecords) {
	primary := runtime.VolumeActor(ctx.Runtime(), target.primary, target.volume, target.generation)
	if key := primary.Address + "/" + primary.Id; g.watched[key] == 0 {
		g.watched[key] = target.volume
		ctx.Watch(primary)
	}
	g.beginTransfer(primary, batch) // numbers the request, so that its Progress extends the deadlines of its writes
	ctx.RequestBulk(primary, batch)
}

// onPrimaryGone retries the appends in flight to a dead primary on other volumes.
func (g *Gateway) onPrimaryGone(ctx *runtime.Context, m *actor.Terminated) {
	key := m.Who.Address + "/" + m.Who.Id
	volume := g.watched[key]
	delete(g.watched, key)
	for _, o := range g.opsByID() {
		if o.state == appending && o.volume == volume {
			g.retryOnAnotherVolume(ctx, o)
		}
	}
}

// requeueOrFail handles an error from Begin or from an append. If a retry may succeed, it puts o into retryQueue and
// returns true, and the caller must call scheduleRetry. Otherwise it fails the write.
func (g *Gateway) requeueOrFail(ctx *runtime.Context, o *op, err error) (requeued bool) {
	switch model.CodeOf(err) {
	case model.CodeVolumeSealed:
		o.avoid = appendUnique(o.avoid, o.volume)
	case model.CodeUnavailable, model.CodeNoMaster, model.CodeStaleEpoch:
		// A volume is being opened, or the master is changing.
	case model.CodeInsufficientReplicas:
		// Workers may return in time. If the deadline passes first, the client gets this error instead of a timeout.
		o.refusal = err
	default:
		// Any other error is final, except that of a full cluster in which space is being freed.
		if model.ReasonOf(err) != model.ReasonReclaiming {
			g.fail(ctx, o, err)
			return false
		}
		o.refusal = err
	}

	g.setState(ctx, o, needVolume)
	o.volume = 0
	o.leaveFlow() // a write that waits must not hold up others
	g.retryQueue = append(g.retryQueue, o)
	return true
}

// onAppended records where the content is stored, and commits the writes whose turn it is. finish commits each of the
// others when the write before it in its commit queues has ended.
func (g *Gateway) onAppended(ctx *runtime.Context, reply *messages.AppendRecordsReply) {
	// The primary may reply for one message in several parts. The first one shows that the whole message has arrived.
	if transfer := g.transfers[reply.Header.GetRequest()]; transfer != nil {
		transfer.arrived = true
		transfer.progressAt = g.now
	}

	ready := make([]*op, 0, len(reply.Items))
	anyRequeued := false
	for _, item := range reply.Items {
		o, ok := g.ops[item.Item]
		if !ok || o.state != appending || o.volume != reply.Volume {
			continue // it was answered meanwhile, or has gone to another volume
		}
		if item.Error != nil {
			err := item.Error.Err("append")
			if blamesDisk(err, o.appends) { // treat the volume as sealed, so that the retry avoids it
				err = model.Errorf(model.CodeVolumeSealed, "append", "%w", err)
			}
			if g.requeueOrFail(ctx, o, err) {
				anyRequeued = true
			}
			continue
		}

		o.extent = item.Extent
		o.durableOn = item.DurableOn
		o.inSync = item.InSync
		o.refusal = nil           // an earlier refusal no longer explains a timeout
		o.flow.progressAt = g.now // extends the deadlines of the writes that wait for room in the flow
		o.leaveFlow()
		g.setState(ctx, o, inQueue)
		if o.upload != nil {
			g.onPartStored(ctx, o)
		} else if g.mayCommit(o) {
			ready = append(ready, o)
		}
	}

	g.commit(ctx, ready)
	if g.admitWaiting(ctx) { // the stored writes have made room in their flows
		g.flushBegin(ctx)
	}
	if anyRequeued {
		g.scheduleRetry(ctx)
	}
}

// blamesDisk reports whether another disk may take a write whose append has failed. appends counts the attempts so far.
func blamesDisk(err error, appends int) bool {
	switch model.CodeOf(err) {
	case model.CodeInternal, model.CodeCorrupt, model.CodeUnavailable:
		return true
	case model.CodeOverloaded:
		// One full queue may be that of a hung disk. Several mean overload, which further retries would add to.
		const maxRetries = 2
		return appends <= maxRetries
	}
	return false
}
