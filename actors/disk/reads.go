package disk

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/messages"
	"tiercel/store/erasure"
	"tiercel/store/volume"
)

// readDone carries the reply of a finished read back to the actor.
type readDone struct {
	number uint64
	to     *actor.PID
	reply  proto.Message
}

// read runs work outside the mailbox and sends its result to the sender. It records the start time to detect hangs.
func (d *Disk) read(ctx *runtime.Context, h *messages.Header, work func() proto.Message) {
	number := d.reads.begin(ctx.Now(), ctx.Sender(), h.GetRequest())
	to := ctx.Sender()
	d.watchDisk(ctx)
	ctx.OffloadTo(d.cfg.Device, func() any { return &readDone{number: number, to: to, reply: work()} })
}

func (d *Disk) onReadDone(ctx *runtime.Context, m *readDone) {
	d.reads.end(m.number)
	d.readEnded = ctx.Now()
	ctx.SendBulk(m.to, m.reply)
}

// readPause applies while a read hangs: reads are accepted for this long after another read finished, and otherwise
// once per readPause.
const readPause = time.Second

// maxReads limits the reads that wait for one disk.
const maxReads = 10_000

// readsHang returns an error if a read has timed out and none has finished recently, so that a new read would hang too.
// It returns nil if the read may be tried.
func (d *Disk) readsHang(ctx *runtime.Context) error {
	now := ctx.Now()
	switch {
	case len(d.reads.pending) >= maxReads:
		return model.Errorf(model.CodeOverloaded, "read", "%d reads wait for the disk %s", maxReads, d.cfg.ID)
	case len(d.reads.pending) == 0, now.Sub(d.readEnded) < readPause,
		d.cfg.Device.Progress().ReadStall(d.reads.oldest(now), now) <= d.hangTimeout(ctx):
		return nil
	// One read is let through now and then, so that a single stuck read does not block a disk that works.
	case now.Sub(d.readTried) >= readPause:
		d.readTried = now
		return nil
	}
	return model.Errorf(model.CodeUnavailable, "read", "the disk of %s does not answer", d.cfg.ID)
}

// onReadExtent reads content for an edge on any node.
func (d *Disk) onReadExtent(ctx *runtime.Context, m *messages.ReadExtent) {
	volumes := d.cfg.Volumes
	disk := d.cfg.ID
	if err := d.readsHang(ctx); err != nil {
		ctx.Reply(&messages.ReadExtentReply{
			Header: messages.ReplyHeader(m.Header), Disk: disk, Error: messages.FromError(err),
		})
		return
	}
	d.read(ctx, m.Header, func() proto.Message {
		e := m.Extent
		piece, err := readPiece(volumes, m)
		var name volume.Record
		// Compaction needs the name in the record's header for the header of its copy. CopyOf is set if the record is
		// itself such a copy.
		if err == nil && m.WithName {
			name, err = volumes.Header(model.VolumeID(e.GetVolume()), e.GetOffset())
		}
		return &messages.ReadExtentReply{
			Header: messages.ReplyHeader(m.Header), Body: piece.Data, Disk: disk, Error: messages.FromError(err),
			Tenant: name.Tenant, Path: name.Path, Part: name.Part,
			CopyOf:         messages.OriginalOf(name.Session, name.Sequence, name.Parts),
			BlockChecksums: piece.Checksums, DamagedBlocks: piece.Damaged,
		}
	})
}

// readPiece reads a range of a record's body or fragment. With m.Aside, a quarantined copy may provide it.
func readPiece(volumes *volume.Store, m *messages.ReadExtent) (p erasure.Piece, err error) {
	e := m.Extent
	id := model.VolumeID(m.Extent.GetVolume())
	at := volume.Placed{Offset: e.GetOffset(), RecordBytes: e.GetRecordBytes(), HeaderCRC: e.GetHeaderCrc32C()}
	var buf []byte
	// The range comes from another node and is not validated yet, so an impossible one gets no buffer.
	if m.To-m.From <= model.MaxBodyBytes { // the transport or a local requester releases it
		buf = runtime.PooledPayload(int(m.To - m.From))
	}
	switch {
	case m.Fragment != nil && m.Aside:
		return volumes.ReadFragmentAside(id, at, int(*m.Fragment), m.From, m.To)
	case m.Fragment != nil:
		return volumes.ReadFragment(id, at, int(*m.Fragment), m.From, m.To, buf)
	case m.Aside:
		p.Data, err = volumes.ReadAside(id, at.Offset, at.RecordBytes, at.HeaderCRC, m.From, m.To)
	default:
		p.Data, err = volumes.ReadBody(id, at.Offset, at.RecordBytes, at.HeaderCRC, m.From, m.To, buf)
	}
	return p, err
}

// onReadVolume reads raw bytes for a copy that is being settled elsewhere.
func (d *Disk) onReadVolume(ctx *runtime.Context, m *messages.ReadVolume) {
	volumes := d.cfg.Volumes
	readRaw := d.cfg.Volumes.ReadRaw
	// A failing disk may be unable to sync, so its watermark stays behind its records. Salvage reads those, too.
	if d.health.failing() != "" {
		readRaw = volumes.Salvage
	}
	if err := d.readsHang(ctx); err != nil {
		ctx.Reply(&messages.ReadVolumeReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Offset: m.Offset, Error: messages.FromError(err),
		})
		return
	}
	d.read(ctx, m.Header, func() proto.Message {
		r := &messages.ReadVolumeReply{Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Offset: m.Offset}
		var err error
		// A rebuild of a coded member asks only for the header of the record at Offset. The search begins at
		// HeaderFrom.
		if m.HeaderFrom != 0 { // a header has a checksum, so any copy may provide it
			r.Data, r.Offset, err = volumes.RawHeader(model.VolumeID(m.Volume), m.HeaderFrom, m.Offset)
		} else if err = checkSource(volumes, m); err == nil {
			r.Data, r.Watermark, err = readRaw(model.VolumeID(m.Volume), m.Offset,
				int(min(m.Bytes, pace.MaxPieceBytes)))
		}
		r.Error = messages.FromError(err)
		return r
	})
}

// checkSource returns an error unless the local copy is complete, undamaged and of the requested generation. The
// receiver cannot verify a raw piece on its own.
func checkSource(volumes *volume.Store, m *messages.ReadVolume) error {
	const op = "read volume"
	state, here := volumes.State(model.VolumeID(m.Volume))
	switch {
	case !here:
		return model.Errorf(model.CodeUnavailable, op, "volume %d is not on this disk", m.Volume)
	case state.Damage != "":
		return model.Errorf(model.CodeCorrupt, op, "the copy of volume %d here is damaged: %s", m.Volume, state.Damage)
	case state.Generation != m.Generation:
		return model.Errorf(model.CodeUnavailable, op,
			"the copy of volume %d here is of generation %d, not %d", m.Volume, state.Generation, m.Generation)
	case state.Fragment.Index != int(m.Fragment):
		return model.Errorf(model.CodeUnavailable, op, "the copy of volume %d here has another fragment", m.Volume)
	case state.Partial:
		return model.Errorf(model.CodeUnavailable, op, "the copy of volume %d here is not whole yet", m.Volume)
	}
	return nil
}
