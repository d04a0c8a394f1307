package disk

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// loneWaits multiplies the disk timeout of a volume with one member. Stopping such a volume helps only if the next one
// is on another disk.
const loneWaits = 4

// pipelineWaits multiplies the timeout of a pipeline. A volume waits that long only if a pipeline has crashed.
const pipelineWaits = 2

// follower is another member of a primary's volume.
type follower struct {
	disk      string
	pid       *actor.PID // of its volume actor
	pipeline  *actor.PID
	watermark uint64    // offset up to which it has fsynced
	activeAt  time.Time // when its pipeline last reported, or had nothing to send
}

type checkDue struct{}

// onStarted watches the followers, to detect a killed process immediately.
func (v *Volume) onStarted(ctx *runtime.Context) {
	for _, f := range v.followers {
		ctx.Watch(f.pid)
	}
}

// replicatedEnd returns the offset up to which every follower has fsynced, or the largest offset if there is none.
func (v *Volume) replicatedEnd() uint64 {
	end := uint64(math.MaxUint64)
	for _, f := range v.followers {
		end = min(end, f.watermark)
	}
	return end
}

// lagBytes returns how far the slowest follower is behind.
func (v *Volume) lagBytes() uint64 { return v.next - min(v.next, v.replicatedEnd()) }

// replicate hands a batch to the pipeline of every follower while the local disk writes it as records.
func (v *Volume) replicate(ctx *runtime.Context, b *batch, records []volume.Record) {
	if len(v.followers) == 0 {
		return
	}
	var ship *messages.ShipBatch
	for i, f := range v.followers {
		// Replicas all get the same bytes, which are encoded once. Each member of a coded volume gets its own
		// fragments.
		if ship == nil || v.scheme.Coded() {
			var err error
			// Member 0 is the primary.
			if ship, err = v.shipment(ctx, b, records, 1+i); err != nil {
				v.fail(ctx, err.Error(), "")
				return
			}
		}
		// The follower had nothing outstanding, so the timeout of its pipeline begins with this batch.
		if f.watermark >= v.next {
			f.activeAt = ctx.Now()
		}
		ctx.Send(f.pipeline, ship)
	}
	v.next += b.fileBytes
}

// Large records travel from the buffer of their request to the disks of the followers without a copy (decision 126).
// That needs two things that the protobuf library cannot encode: a body that consists of many pieces, and a body at a
// chosen position in the message. The result is an ordinary ReplicateRecords.

// The numbers of the fields that layOut encodes itself.
const (
	itemsField, paddingField protowire.Number = 6, 7 // of ReplicateRecords
	bodyField                protowire.Number = 8    // of AppendItem
)

// leastPadding is the least length that takes two bytes, as all larger paddings do.
const leastPadding = 128

var zeros [leastPadding + vfs.DirectAlignment]byte

// shipment encodes what a member stores of the next batch. The primary's records have the same sizes.
func (v *Volume) shipment(
	ctx *runtime.Context, b *batch, primary []volume.Record, member int,
) (*messages.ShipBatch, error) {
	m := &messages.ReplicateRecords{
		Header: &messages.Header{Request: v.id}, Volume: v.id, Generation: v.generation,
		Offset: v.next, End: v.next + b.fileBytes, Items: make([]*messages.AppendItem, len(b.items)),
	}
	for i, p := range b.items {
		m.Items[i] = p.item
		if p.fragments != nil {
			m.Items[i] = p.fragments.item
		}
	}
	records, err := ctx.Encode(m)
	// Encode has also classified and traced the message. Its own encoding suits only small replicated records.
	if err == nil && (v.scheme.Coded() || slices.ContainsFunc(b.items, isLarge)) {
		records.Parts, err = layOut(m, b, primary, member)
	}
	if err == nil && !v.waitsForAll() {
		// A requester may reuse its buffers after the reply, which does not wait for the followers.
		records.Parts = [][]byte{records.Joined()}
	}
	return &messages.ShipBatch{
		Volume: v.id, Generation: v.generation, Offset: m.Offset, End: m.End, Records: records,
	}, err
}

func isLarge(p pendingAppend) bool { return len(p.item.Body) >= runtime.AlignedPayloadBytes }

// layOut encodes m with the bodies that a member stores of a batch. The result refers to them. A large body has the
// same offset within a page in the message as in the volume. The follower receives the message at the start of a page,
// so vfs.WriteDirect need not copy that body.
func layOut(m *messages.ReplicateRecords, b *batch, primary []volume.Record, member int) ([][]byte, error) {
	head, err := proto.Marshal(&messages.ReplicateRecords{
		Header: m.Header, Volume: m.Volume, Generation: m.Generation, Offset: m.Offset, End: m.End,
	})
	if err != nil {
		return nil, err
	}
	parts := [][]byte{head}
	messageBytes := len(head)
	recordEnd := m.Offset
	for i, p := range b.items {
		body := vfs.Pieces{p.item.Body}
		if p.fragments != nil {
			body = p.fragments.bodies[member]
		}
		bodyBytes := body.Len()
		fields, err := proto.Marshal(withoutBody(m.Items[i]))
		if err != nil {
			return nil, err
		}
		// Protobuf accepts fields in any order, so the body can come last.
		fields = appendPrefix(fields, bodyField, bodyBytes)
		before := append(appendPrefix(nil, itemsField, len(fields)+bodyBytes), fields...)

		recordEnd += volume.RecordsBytes(primary[i : i+1])
		if bodyBytes >= runtime.AlignedPayloadBytes {
			before = append(padding(uint64(messageBytes+len(before)), recordEnd-uint64(bodyBytes)), before...)
		}
		parts = append(append(parts, before), body...)
		messageBytes += len(before) + bodyBytes
	}
	return parts, nil
}

// padding returns a field that moves what follows it from one offset to another, modulo vfs.DirectAlignment.
func padding(from, to uint64) []byte {
	least := uint64(protowire.SizeTag(paddingField) + protowire.SizeBytes(leastPadding))
	// The difference may wrap around, which does not change the remainder.
	length := leastPadding + int((to-from-least)%vfs.DirectAlignment)
	return append(appendPrefix(nil, paddingField, length), zeros[:length]...)
}

// appendPrefix appends what precedes a value of that length in a field of bytes or of a message.
func appendPrefix(dst []byte, field protowire.Number, length int) []byte {
	return protowire.AppendVarint(protowire.AppendTag(dst, field, protowire.BytesType), uint64(length))
}

// withoutBody returns the other fields of an item that recordOf reads.
func withoutBody(it *messages.AppendItem) *messages.AppendItem {
	return &messages.AppendItem{
		Tenant: it.Tenant, Path: it.Path, Session: it.Session, Sequence: it.Sequence, Part: it.Part, Parts: it.Parts,
		Encoding: it.Encoding, Checksums: it.Checksums, BlockChecksums: it.BlockChecksums,
	}
}

func (v *Volume) checkSoon(ctx *runtime.Context) {
	if !v.checking {
		v.checking = true
		ctx.After(checkEvery.Get(ctx), checkDue{})
	}
}

// onCheck gives up on a disk, or a pipeline, that has not answered for too long.
func (v *Volume) onCheck(ctx *runtime.Context) {
	v.checking = false
	switch {
	case v.stopped != "":
	case v.diskOverdue(ctx):
		v.fail(ctx, "the disk of "+v.self+" does not answer", v.self)
		// On a follower, this tells the primary, which would otherwise wait for the batch that is stuck.
		v.acknowledge(ctx, v.upstream, v.stoppedError())
	case v.pipelineSilent(ctx):
		v.fail(ctx, "a replication pipeline did not respond", "")
	case v.busy || v.lagBytes() > 0:
		// A lone volume tolerates a long stall, but its writers should try another disk meanwhile.
		if !v.lone || v.diskStall(ctx) < v.ackTimeout/3 {
			v.reportProgress(ctx)
		}
		v.checkSoon(ctx)
	}
}

func (v *Volume) pipelineSilent(ctx *runtime.Context) bool {
	return slices.ContainsFunc(v.followers, func(f *follower) bool {
		return f.watermark < v.next && ctx.Now().Sub(f.activeAt) > pipelineWaits*v.ackTimeout+ctx.Slack()
	})
}

// onPipelineActive handles the notice that a pipeline still has batches of this volume, and watches their progress.
func (v *Volume) onPipelineActive(ctx *runtime.Context) {
	for _, f := range v.followers {
		if f.pipeline.Equal(ctx.Sender()) {
			f.activeAt = ctx.Now()
		}
	}
}

// reportProgress tells all who wait for this volume that neither its disk nor a follower has stalled.
func (v *Volume) reportProgress(ctx *runtime.Context) {
	var waiting runtime.Requesters
	// On a follower, the primary's pipeline waits. The request number of its batches is the volume id.
	waiting.Add(v.upstream, v.id)
	for _, b := range append(slices.Clip(v.flight), &batch{items: v.pending}) {
		for _, it := range b.items {
			waiting.Add(it.from, it.request)
		}
	}
	waiting.Progress(ctx)
}

func (v *Volume) diskOverdue(ctx *runtime.Context) bool {
	return v.busy && v.diskStall(ctx) > v.diskTimeout()
}

// diskStall returns for how long the running write or sync has seen no progress of the disk.
func (v *Volume) diskStall(ctx *runtime.Context) time.Duration {
	return v.device.Progress().WriteStall(v.busySince, ctx.Now()) - ctx.Slack()
}

func (v *Volume) diskTimeout() time.Duration {
	if v.lone {
		return loneWaits * v.ackTimeout
	}
	return v.ackTimeout
}

// onAcknowledged records that a follower has fsynced up to its watermark, or stops the volume on its error.
func (v *Volume) onAcknowledged(ctx *runtime.Context, m *messages.ReplicateRecordsReply) {
	i := slices.IndexFunc(v.followers, func(f *follower) bool { return f.disk == m.Disk })
	switch {
	case i < 0 || m.Generation != v.generation:
		return
	case isGap(m): // not the follower's fault
		v.fail(ctx, "the pipeline to "+m.Disk+" lost a batch", "")
		return
	case m.Error != nil:
		v.fail(ctx, "replication to "+m.Disk+" failed: "+m.Error.Message, m.Disk)
		return
	}
	if f := v.followers[i]; m.Watermark > f.watermark {
		f.watermark = m.Watermark
		f.activeAt = ctx.Now()
	}
	v.replyToFinished(ctx)
	v.flush(ctx)
}

// onFollowerGone stops the volume when a follower's actor has stopped or its node is lost.
func (v *Volume) onFollowerGone(ctx *runtime.Context, m *actor.Terminated) {
	for _, f := range v.followers {
		if runtime.SameActor(f.pid, m.Who) {
			v.fail(ctx, "the copy on "+f.disk+" is gone", f.disk)
		}
	}
}

// holders returns the members that have fsynced up to end, and all members that hold the bytes.
func (v *Volume) holders(end uint64) (durable, inSync []string) {
	inSync = []string{v.self}
	// The primary of an unsynced tier replies before its own sync. Followers always sync before they acknowledge.
	if v.tier.Synced() {
		durable = []string{v.self}
	}
	for _, f := range v.followers {
		if f.watermark >= end {
			durable = append(durable, f.disk)
			inSync = append(inSync, f.disk)
		}
	}
	return durable, inSync
}

// replica is a batch of the primary that waits for a follower's disk.
type replica struct {
	to     *actor.PID
	batch  *messages.ReplicateRecords
	memory runtime.Payload // of batch
}

// replicated is the result of a follower's write of its queued batches.
type replicated struct {
	taken []replica
	end   uint64
	err   error
}

// isGap reports whether a follower rejected a batch because an earlier one is missing. End is where that one begins.
func isGap(m *messages.ReplicateRecordsReply) bool {
	return m.Error.GetCode() == string(model.CodeConflict)
}

// onReplicate queues a batch of the primary if it begins where the previous one ends. A gap is reported, so that the
// pipeline can resend. A repeat is ignored: within a generation, the primary assigns each offset once. A partial
// overlap stops this copy.
func (v *Volume) onReplicate(ctx *runtime.Context, m *messages.ReplicateRecords) {
	switch {
	// Only a follower of the same generation takes batches.
	case m.Generation != v.generation || v.primary == v.self:
		v.acknowledge(ctx, ctx.Sender(),
			model.Errorf(model.CodeVolumeSealed, "replicate",
				"volume %d is at generation %d, not %d", v.id, v.generation, m.Generation))
		return
	case v.stopped == "" && m.Offset > v.next:
		v.acknowledge(ctx, ctx.Sender(), model.Errorf(model.CodeConflict, "replicate",
			"the batch at offset %d is missing", v.next))
		return
	case v.stopped == "" && m.Offset < v.next && m.End <= v.next:
		return
	case v.stopped == "" && m.Offset < v.next:
		v.fail(ctx, "a batch of the primary overlaps an earlier one", "")
		fallthrough
	case v.stopped != "":
		v.acknowledge(ctx, ctx.Sender(), v.stoppedError())
		return
	}
	v.next = m.End
	v.upstream = ctx.Sender()
	v.replicas = append(v.replicas, replica{to: ctx.Sender(), batch: m, memory: ctx.Payload()})
	v.write(ctx)
}

// write appends all batches that a follower has queued, with one fsync. The records must get the same offsets as on the
// primary, because an extent has only one offset for all members.
func (v *Volume) write(ctx *runtime.Context) {
	if v.busy || len(v.replicas) == 0 || v.stopped != "" {
		return
	}
	taken := v.replicas
	v.replicas = nil
	v.toDisk(ctx)
	writer := v.writer
	ctx.OffloadTo(v.device, func() any {
		var records []volume.Record
		for _, r := range taken {
			for _, it := range r.batch.Items {
				records = append(records, recordOf(it))
			}
		}
		done := &replicated{taken: taken}
		if writer.End() != taken[0].batch.Offset {
			done.err = model.Errorf(model.CodeInternal, "replicate",
				"the copy ends at %d, the batch begins at %d", writer.End(), taken[0].batch.Offset)
			return done
		}
		_, done.err = writer.AppendBatch(records, true)
		if done.end = writer.End(); done.err == nil && done.end != taken[len(taken)-1].batch.End {
			done.err = model.Errorf(model.CodeInternal, "replicate",
				"the batch ends at %d here and at %d on the primary", done.end, taken[len(taken)-1].batch.End)
		}
		return done
	})
}

func (v *Volume) onReplicated(ctx *runtime.Context, m *replicated) {
	v.busy = false
	v.meter(ctx, m.err == nil)
	for _, r := range m.taken {
		r.memory.Release()
	}
	to := m.taken[len(m.taken)-1].to
	if m.err != nil {
		v.stopForDisk(ctx, m.err)
		v.acknowledge(ctx, to, v.stoppedError())
		return
	}
	v.acknowledge(ctx, to, nil)
	v.write(ctx)
}

func (v *Volume) acknowledge(ctx *runtime.Context, to *actor.PID, err error) {
	reply := &messages.ReplicateRecordsReply{
		Header: &messages.Header{}, Volume: v.id, Generation: v.generation, Disk: v.self,
		End: v.writer.End(), Watermark: v.writer.Watermark(), Error: messages.FromError(err),
	}
	// The pipeline resends from End. Batches that are queued here but not written yet need not be sent again.
	if isGap(reply) {
		reply.End = v.next
	}
	ctx.Send(to, reply)
}

func (v *Volume) refuseReplicas(ctx *runtime.Context) {
	for _, r := range v.replicas {
		v.acknowledge(ctx, r.to, v.stoppedError())
	}
	v.replicas = nil
}

// shared is the state of a Volume that its Disk reads without sending a message.
type shared struct {
	syncs      *syncs        // of the disk, all volumes together
	busyNs     *atomic.Int64 // of the disk, all volumes together
	diskFailed atomic.Bool   // a disk failure, other than lack of space, stopped the volume
	diskHangs  atomic.Bool   // a disk timeout stopped the volume
}

// meter records the duration of the write that has just finished.
func (v *Volume) meter(ctx *runtime.Context, synced bool) {
	took := ctx.Now().Sub(v.busySince)
	v.shared.busyNs.Add(int64(took))
	if synced {
		ctx.Meters().VolumeSync.Observe(took.Seconds())
		v.shared.syncs.byVolume.Store(true)
		v.shared.syncs.add(took, v.device.Progress().Bytes-v.diskBytes)
	}
}
