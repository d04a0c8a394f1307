package disk

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/erasure"
)

// maxRecordCopyBytes limits the records that all disks of a node copy for compaction. It is twice the
// master's window, because the master may abandon an order before it ends here.
const maxRecordCopyBytes = 128 << 20

// recordCopy is a CopyRecord order in progress.
type recordCopy struct {
	to    *actor.PID
	req   *messages.CopyRecord
	read  bool // and is being appended
	timer runtime.Timeout
}

// recordDue is the timeout of the read or the append of a record.
type recordDue struct{ number uint64 }

// copyRecord starts to read a record from its source, which may be this disk. The source verifies the checksums.
func (d *Disk) copyRecord(ctx *runtime.Context, to *actor.PID, m *messages.CopyRecord) {
	bytes := m.Extent.GetBodyBytes()
	used := uint64(d.cfg.Budget.used[usedRecordBytes].Load())
	if len(d.records) >= maxRecordCopies.Get(ctx) || bytes > maxRecordCopyBytes-min(used, maxRecordCopyBytes) {
		d.refuse(ctx, order{from: to, m: m}, model.Errorf(model.CodeOverloaded, "copy record",
			"%d records are being copied to this disk, and %d bytes to its node", len(d.records), used))
		return
	}
	number := ctx.Rand() // replies to requests from before a restart may still arrive
	timeout := min(time.Duration(m.Header.GetBudgetMs())*time.Millisecond, recordStepTimeout.Get(ctx))
	d.records[number] = &recordCopy{to: to, req: m}
	d.recordBytes += bytes
	// Erasure is the scheme of the source. A coded record is read from several holders, and not from m.Source.
	if m.Erasure != 0 {
		d.gatherRecord(ctx, number)
		return
	}
	d.records[number].timer.Start(ctx, timeout, recordDue{number})
	ctx.Request(runtime.DiskActor(ctx.Runtime(), m.Source), &messages.ReadExtent{
		Header: &messages.Header{Request: number, Background: true}, Extent: m.Extent, To: bytes,
		WithName: true,
	})
}

// gatherRecord reads a record of a coded volume. Each holder has its own timeout.
func (d *Disk) gatherRecord(ctx *runtime.Context, number uint64) {
	c := d.records[number]
	m := c.req
	bytes := c.req.Extent.GetBodyBytes()
	read := erasure.NewRead(model.Scheme(m.Erasure), bytes, holdersOf(m.Holders), 0, bytes)
	g := &gathering{read: read, extent: m.Extent, holders: m.Holders}
	g.progress = func(ctx *runtime.Context) {
		var order runtime.Requesters
		order.Add(c.to, m.Header.GetRequest())
		order.Progress(ctx)
	}
	g.done = func(ctx *runtime.Context) {
		r := &messages.ReadExtentReply{
			Header: &messages.Header{Request: number}, Tenant: g.named.GetTenant(), Path: g.named.GetPath(),
			Part: g.named.GetPart(), CopyOf: g.named.GetCopyOf(),
		}
		// The decoded record arrives as a ReadExtentReply, so onRecordRead continues as for a replicated source.
		ctx.OffloadTo(d.cfg.Device, func() any {
			if r.Error = messages.FromError(read.Finish()); r.Error == nil {
				r.Body = read.Append(nil, 0, bytes)
			}
			return r
		})
	}
	d.gather(ctx, g)
}

// onRecordRead appends a record that was read to the target volume, whose primary is on this disk. The new record
// becomes live only through the log. The replies with fragments for a gathering arrive here, too.
func (d *Disk) onRecordRead(ctx *runtime.Context, r *messages.ReadExtentReply) {
	number := r.Header.GetRequest()
	if d.fragments[number] != nil {
		d.onFragment(ctx, r)
		return
	}
	c := d.records[number]
	if c == nil || c.read {
		return
	}
	m := c.req
	// The read has taken time, so the epoch is checked again: the order of a replaced master must not append.
	d.followNodeEpoch()
	switch {
	// Unread tells the compactor that the source has failed, and that another copy may have the record.
	case r.Error != nil || uint64(len(r.Body)) != m.Extent.GetBodyBytes():
		d.endRecord(ctx, number, &messages.CopyRecordReply{Unread: true, Error: r.Error})
		return
	case epochOf(m) != d.epoch:
		d.endRecord(ctx, number, &messages.CopyRecordReply{Error: messages.FromError(model.Errorf(
			model.CodeStaleEpoch, "copy record", "this disk has accepted epoch %v during the read", d.epoch))})
		return
	}
	item := &messages.AppendItem{Tenant: m.Tenant, Path: m.Path, Part: r.Part, Body: r.Body,
		Encoding: m.Extent.Encoding}
	// The header of the new record names the record from which it descends, so that the scan after a recovery knows it
	// as a copy. That is the source, or with KeepOriginal the record of which the source is itself a copy.
	if m.KeepOriginal && r.CopyOf != nil {
		original := proto.CloneOf(r.CopyOf)
		// The master decides whether the header says so, because Tiercel 0.1.0 would misread the mark.
		original.Indirect = m.MarkIndirect
		item.NameOriginal(original)
	} else {
		item.NameOriginal(m.Extent)
	}
	if m.Tenant == "" { // its owner is a manifest. The scan after a recovery needs a name in every header
		item.Tenant = r.Tenant
		item.Path = r.Path
	}
	c.read = true
	c.timer.Start(ctx, recordStepTimeout.Get(ctx), recordDue{number})
	primary := ctx.Runtime().Local(ctx.Self().Id + "/" + stream{m.Volume, m.Generation}.name())
	ctx.RequestBulk(primary, &messages.AppendRecords{
		Header: &messages.Header{Request: number}, Volume: m.Volume, Generation: m.Generation,
		Items: []*messages.AppendItem{item},
	})
}

func (d *Disk) onRecordAppended(ctx *runtime.Context, r *messages.AppendRecordsReply) {
	if number := r.Header.GetRequest(); d.records[number] != nil && len(r.Items) > 0 {
		item := r.Items[0]
		d.endRecord(ctx, number,
			&messages.CopyRecordReply{Error: item.Error, Extent: item.Extent, DurableOn: item.DurableOn})
	}
}

func (d *Disk) onRecordDue(ctx *runtime.Context, m recordDue) {
	if c := d.records[m.number]; c != nil {
		ctx.Cancel(runtime.DiskActor(ctx.Runtime(), c.req.Source), m.number)
		d.endRecord(ctx, m.number, &messages.CopyRecordReply{Unread: !c.read, Error: messages.FromError(
			model.Errorf(model.CodeDeadlineExceeded, "copy record", "its read or its append has timed out"))})
	}
}

// endRecord completes and sends the reply to an order, and frees its place.
func (d *Disk) endRecord(ctx *runtime.Context, number uint64, reply *messages.CopyRecordReply) {
	c := d.records[number]
	c.timer.Stop()
	delete(d.records, number)
	d.recordBytes -= c.req.Extent.GetBodyBytes()
	reply.Header = messages.ReplyHeader(c.req.Header)
	reply.Source = c.req.Source
	ctx.Send(c.to, reply)
}
