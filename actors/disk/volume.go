package disk

import (
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/erasure"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// Volume is the actor of one writable copy. The primary orders appends, writes all pending ones with one fsync, and
// hands them to the pipelines at the same time. A batch never waits for a timer when the disk is idle.
type Volume struct {
	device     runtime.Device
	disk       *actor.PID
	writer     *volume.Writer
	id         uint64
	generation uint64
	tier       model.Tier
	scheme     model.Scheme
	maxBytes   uint64
	self       string // id of its disk
	primary    string
	lone       bool          // the only member
	followers  []*follower   // set on the primary only
	ackTimeout time.Duration // of the disk, and of the pipelines

	pending      []pendingAppend
	pendingBytes int
	busy         bool      // a write or sync is running
	busySince    time.Time // when it started
	diskBytes    int64     // vfs.Progress.Bytes at that time
	flight       []*batch  // written or being written, oldest first, not yet answered
	checking     bool      // a checkDue timer is set

	replicas []replica  // follower only: batches to write
	next     uint64     // offset of the next replicated batch
	upstream *actor.PID // follower only: the pipeline that sends them

	stopped   string // why no more appends are taken
	suspect   string // the member that caused the stop
	full      bool
	dirty     bool // written but not synced (unsynced tiers)
	syncTimer bool
	shared    *shared
	budget    *Budget
	claim     claim
}

// pendingAppend is one item of one request, waiting for the disk.
type pendingAppend struct {
	from      *actor.PID
	request   uint64
	item      *messages.AppendItem
	local     bool       // the request is from this process
	fragments *fragments // in a coded volume
}

// batch is one group commit in progress.
type batch struct {
	items     []pendingAppend
	fileBytes uint64 // of the records, with their headers
	placed    []volume.Placed
	end       uint64
	syncAll   bool // an item must be synced on all members, whatever the tier
	done      bool // the local write has finished
	err       error
}

// appended is the result of one group commit on the local disk.
type appended struct {
	batch  *batch
	placed []volume.Placed
	end    uint64
	err    error
	fatal  bool // the disk has failed, or the writer takes no more appends
}

type lazySyncDue struct{}
type lazySynced struct{ err error }

// Receive handles one message; each case is one line.
func (v *Volume) Receive(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *actor.Started:
		v.onStarted(ctx)
	case *actor.Restarting:
		v.onRestarting(ctx)
	case *messages.AppendRecords:
		v.onAppend(ctx, m)
	case *coded:
		v.onCoded(ctx, m)
	case *appended:
		v.onAppended(ctx, m)
	case *messages.ReplicateRecords:
		v.onReplicate(ctx, m)
	case *replicated:
		v.onReplicated(ctx, m)
	case *messages.ReplicateRecordsReply:
		v.onAcknowledged(ctx, m)
	case *messages.Abandon:
		v.onAbandon(ctx, m)
	case *messages.Progress:
		v.onPipelineActive(ctx)
	case checkDue:
		v.onCheck(ctx)
	case *actor.Terminated:
		v.onFollowerGone(ctx, m)
	case lazySyncDue:
		v.onLazySyncDue(ctx)
	case *lazySynced:
		v.onLazySynced(ctx, m)
	case *messages.FenceVolume:
		v.fail(ctx, "it was fenced by the master", "")
	}
	var held [resources]int64
	if v.stopped == "" {
		held[usedPendingBytes] = int64(v.pendingBytes)
		held[usedLagBytes] = int64(v.lagBytes())
	}
	v.claim.update(v.budget, msg, held)
}

// onRestarting stops the volume, because the state of the writes in flight is unknown after a failure. The master then
// seals it and opens another.
func (v *Volume) onRestarting(ctx *runtime.Context) { v.fail(ctx, "the volume actor failed", "") }

func (v *Volume) onAppend(ctx *runtime.Context, m *messages.AppendRecords) {
	if refusal := v.refuse(m); refusal != nil {
		reply := &messages.AppendRecordsReply{Header: messages.ReplyHeader(m.Header), Volume: v.id}
		for _, it := range m.Items {
			reply.Items = append(reply.Items, &messages.AppendedItem{Item: it.Item, Error: messages.FromError(refusal)})
		}
		ctx.Reply(reply)
		return
	}
	from := ctx.Sender()
	request := m.Header.GetRequest()
	local := from.GetAddress() == ctx.Self().Address
	queued := len(v.pending)
	for _, it := range m.Items {
		v.pendingBytes += len(it.Body)
		v.pending = append(v.pending, pendingAppend{from: from, request: request, item: it, local: local})
	}
	// The items leave the queue until onCoded returns them with their fragments. They still count in pendingBytes.
	if v.scheme.Coded() {
		v.encode(ctx, slices.Clone(v.pending[queued:]))
		v.pending = slices.Delete(v.pending, queued, len(v.pending))
	}
	v.flush(ctx)
}

// onAbandon drops the queued appends of a request. They no longer count against their gateway's limits, so they would
// pile up in front of other writes.
func (v *Volume) onAbandon(ctx *runtime.Context, m *messages.Abandon) {
	v.pending = slices.DeleteFunc(v.pending, func(p pendingAppend) bool {
		abandoned := p.request == m.Request && p.from.Equal(ctx.Sender())
		if abandoned {
			v.pendingBytes -= len(p.item.Body)
		}
		return abandoned
	})
}

func recordOf(it *messages.AppendItem) volume.Record {
	r := volume.Record{
		Tenant: it.Tenant, Path: it.Path, Session: it.Session, Sequence: it.Sequence,
		Part: it.Part, Parts: it.Parts, Body: it.Body, Encoding: it.Encoding.Model(), Checksums: it.BlockChecksums,
	}
	if c := it.Checksums; c != nil {
		r.Coded = &erasure.Checksums{BodyBytes: int(c.BodyBytes), BodyCRC: c.BodyCrc32C, Blocks: c.Blocks}
	}
	return r
}

func extentOf(id, generation uint64, at volume.Placed, encoding *messages.Encoding) *messages.Extent {
	return &messages.Extent{
		Volume: id, Generation: generation, Offset: at.Offset, RecordBytes: at.RecordBytes, BodyBytes: at.BodyBytes,
		HeaderCrc32C: at.HeaderCRC, Encoding: encoding,
	}
}

// waitsForAll reports whether an append is acknowledged only when every member has synced it.
func (v *Volume) waitsForAll() bool { return v.tier == model.TierCritical || v.scheme.Coded() }

// refuse returns why the volume cannot take an append, or nil. The code volume_sealed makes the gateway retry on
// another volume, so it is also used for a volume that is not literally sealed.
func (v *Volume) refuse(m *messages.AppendRecords) error {
	switch {
	case m.Generation != v.generation:
		return model.Errorf(model.CodeVolumeSealed, "append",
			"volume %d is at generation %d, not %d", v.id, v.generation, m.Generation)
	case v.primary != v.self:
		return model.Errorf(model.CodeVolumeSealed, "append",
			"volume %d takes appends on its primary %s", v.id, v.primary)
	case v.stopped != "":
		return v.stoppedError()
	case v.pendingBytes > leastPendingBytes && v.budget.used[usedPendingBytes].Load() > nodePendingBytes:
		return model.Errorf(model.CodeOverloaded, "append",
			"volume %d has %d bytes waiting for the disk", v.id, v.pendingBytes)
	}
	return nil
}

func (v *Volume) stoppedError() error {
	err := model.Errorf(model.CodeVolumeSealed, "append", "volume %d takes no more appends: %s", v.id, v.stopped)
	if v.suspect != "" {
		return err.With("suspect", v.suspect)
	}
	return err
}

// flush starts the next group commit with up to maxBatchBytes of pending appends, unless a follower is far behind.
func (v *Volume) flush(ctx *runtime.Context) {
	if v.busy || len(v.pending) == 0 || v.stopped != "" || v.lagBytes() > maxLagBytes.Get(ctx) {
		return
	}
	// Unacknowledged batches stay in memory. If the node has too many, wait until the followers have caught up.
	if v.lagBytes() > 0 && v.budget.used[usedLagBytes].Load() > nodeLagBytes {
		return
	}
	n := 0
	bytes := 0
	// The first append is always taken, even if it exceeds the limit on its own.
	for n < len(v.pending) && (n == 0 || bytes+len(v.pending[n].item.Body) <= maxBatchBytes.Get(ctx)) {
		bytes += len(v.pending[n].item.Body)
		n++
	}
	records := make([]volume.Record, n)
	for i := range records {
		records[i] = v.pending[i].record()
	}
	b := &batch{items: v.pending[:n:n], fileBytes: volume.RecordsBytes(records)}
	b.syncAll = slices.ContainsFunc(b.items, func(p pendingAppend) bool { return p.item.SyncAll })
	v.pending = append([]pendingAppend(nil), v.pending[n:]...)
	v.pendingBytes -= bytes
	ctx.Meters().VolumeBatch.Observe(float64(n))
	ctx.Meters().VolumeBatchBytes.Observe(float64(bytes))
	v.toDisk(ctx)
	v.flight = append(v.flight, b)
	v.replicate(ctx, b, records)
	writer := v.writer
	sync := v.tier.Synced() || b.syncAll
	ctx.OffloadTo(v.device, func() any {
		placed, err := writer.AppendBatch(records, sync)
		fatal := err != nil && (vfs.IsDiskFailure(err) || writer.Poisoned() != nil)
		return &appended{batch: b, placed: placed, end: writer.End(), err: err, fatal: fatal}
	})
}

func (v *Volume) onAppended(ctx *runtime.Context, m *appended) {
	v.busy = false
	// The duration is a sample of the disk's sync time only in a tier that syncs each write.
	v.meter(ctx, m.err == nil && v.tier.Synced())
	b := m.batch
	b.done = true
	b.placed = m.placed
	b.end = m.end
	b.err = m.err
	// A volume with one member survives an error that leaves its writer usable, such as a full disk: only this batch
	// fails.
	if m.err != nil && (len(v.followers) > 0 || m.fatal) {
		// The followers may hold bytes that this disk lacks, so the copies can differ from here on.
		v.stopForDisk(ctx, m.err)
		return
	}
	v.replyToFinished(ctx)
	if m.err == nil && !v.tier.Synced() {
		v.scheduleLazySync(ctx)
	}
	if m.end >= v.maxBytes && !v.full {
		// Appends that were already granted are still accepted. The master seals the volume after them.
		v.full = true
		ctx.Send(v.disk, &messages.VolumeFilled{Volume: v.id, Generation: v.generation})
	}
	v.flush(ctx)
}

// replyToFinished replies, in order, for the batches that failed or are as durable as their tier requires.
func (v *Volume) replyToFinished(ctx *runtime.Context) {
	for len(v.flight) > 0 {
		b := v.flight[0]
		if !b.done || (b.err == nil && (v.waitsForAll() || b.syncAll) && v.replicatedEnd() < b.end) {
			return
		}
		v.flight = v.flight[1:]
		v.answer(ctx, b)
		b.releaseFragments()
	}
}

// answer replies to each requester once for its items of the batch.
func (v *Volume) answer(ctx *runtime.Context, b *batch) {
	refusal := messages.FromError(b.err)
	durable, inSync := v.holders(b.end)
	for i := 0; i < len(b.items); {
		first := &b.items[i]
		reply := &messages.AppendRecordsReply{Header: &messages.Header{Request: first.request}, Volume: v.id}
		for ; i < len(b.items) && b.items[i].from.Equal(first.from) && b.items[i].request == first.request; i++ {
			item := &messages.AppendedItem{Item: b.items[i].item.Item, Error: refusal}
			if b.err == nil {
				item.Durable = v.tier.Synced()
				item.DurableOn = durable
				item.InSync = inSync
				item.Extent = extentOf(v.id, v.generation, b.placed[i], b.items[i].item.Encoding)
			}
			reply.Items = append(reply.Items, item)
		}
		ctx.Send(first.from, reply)
	}
}

// fail refuses further appends, fails the queued and in-flight ones, and notifies the master through the Disk.
// The gateways retry them on other volumes.
func (v *Volume) fail(ctx *runtime.Context, why, suspect string) {
	if v.stopped == "" {
		v.stopped = why
		v.suspect = suspect
		v.shared.diskHangs.Store(v.diskOverdue(ctx)) // also if the primary has noticed the delay first
		ctx.Send(v.disk, &messages.VolumeStopped{
			Volume: v.id, Generation: v.generation, Watermark: v.writer.Watermark(), Cause: why,
			Disk: v.self, Suspect: suspect,
		})
	}
	refused := &batch{items: v.pending, err: v.stoppedError()}
	v.pending = nil
	v.pendingBytes = 0
	flight := v.flight
	v.flight = nil
	for _, b := range flight {
		b.err = v.stoppedError()
		v.answer(ctx, b)
	}
	v.refuseReplicas(ctx)
	v.answer(ctx, refused)
}

// toDisk records the start of a disk operation and schedules the timeout check.
func (v *Volume) toDisk(ctx *runtime.Context) {
	v.busy = true
	v.busySince = ctx.Now()
	v.diskBytes = v.device.Progress().Bytes
	v.checkSoon(ctx)
}

// stopForDisk stops the volume after a disk error, and records for the Disk whether the disk itself failed.
func (v *Volume) stopForDisk(ctx *runtime.Context, err error) {
	if vfs.IsDiskFailure(err) {
		v.shared.diskFailed.Store(true)
	}
	v.fail(ctx, "the disk of "+v.self+" failed: "+err.Error(), v.self)
}

// scheduleLazySync schedules a sync, which bounds how much data of an unsynced tier a power loss can destroy.
func (v *Volume) scheduleLazySync(ctx *runtime.Context) {
	v.dirty = true
	if !v.syncTimer {
		v.syncTimer = true
		ctx.After(lazySync.Get(ctx), lazySyncDue{})
	}
}

func (v *Volume) onLazySyncDue(ctx *runtime.Context) {
	v.syncTimer = false
	if !v.dirty || v.stopped != "" {
		return
	}
	if v.busy {
		v.scheduleLazySync(ctx)
		return
	}
	v.dirty = false
	v.toDisk(ctx)
	writer := v.writer
	ctx.OffloadTo(v.device, func() any { return &lazySynced{err: writer.Sync()} })
}

func (v *Volume) onLazySynced(ctx *runtime.Context, m *lazySynced) {
	v.busy = false
	if m.err != nil {
		v.stopForDisk(ctx, m.err)
		return
	}
	v.flush(ctx)
}
