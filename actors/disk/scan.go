package disk

import (
	"errors"

	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/volume"
)

const scanPageBytes = 16 << 20

var errPageFull = errors.New("the page is full")

// onScanVolume replies with one page of the records in a range of a copy.
func (d *Disk) onScanVolume(ctx *runtime.Context, m *messages.ScanVolume) {
	volumes := d.cfg.Volumes
	records := scanPageRecords.Get(ctx)
	if err := d.readsHang(ctx); err != nil {
		ctx.Reply(&messages.ScanVolumeReply{
			Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Error: messages.FromError(err),
		})
		return
	}
	d.read(ctx, m.Header, func() proto.Message {
		r := &messages.ScanVolumeReply{Header: messages.ReplyHeader(m.Header), Volume: m.Volume, Below: m.Below}
		if err := scan(volumes, m, r, records); !errors.Is(err, errPageFull) {
			r.Error = messages.FromError(err)
		}
		return r
	})
}

// scan adds the records between m.From and m.Below to r, for the scan after a recovery. It reads their content, because
// a file needs its checksum. errPageFull only ends the walk; r.Below is lowered if the range has further records.
func scan(volumes *volume.Store, m *messages.ScanVolume, r *messages.ScanVolumeReply, records int) error {
	id := model.VolumeID(m.Volume)
	state, _ := volumes.State(id)
	// A short copy would omit records unnoticed. SkipDamaged means that there is no intact copy to ask instead.
	if state.End < m.Below && !m.SkipDamaged {
		return model.Errorf(model.CodeUnavailable, "scan volume", "the copy of volume %d ends at %d", id, state.End)
	}
	return volumes.Walk(id, m.From, func(rec volume.Record, at volume.Placed) error {
		// The requested range ends here. r.Below stays, so the caller asks for no further page.
		if at.Offset+at.RecordBytes > m.Below {
			return errPageFull
		}
		// The page is full, by the number of records or by the bytes read. The next one begins with this record.
		if len(r.Records) == records || at.Offset > m.From+scanPageBytes {
			r.Below = at.Offset
			return errPageFull
		}
		// These are the cluster's own records, such as the archive of the catalog, and no files of users.
		if rec.Tenant == model.SystemTenant {
			return nil
		}
		var err error
		if rec.Coded == nil { // otherwise the header has the checksum, and other members make up for damage
			rec.Body, err = volumes.ReadBody(id, at.Offset, at.RecordBytes, at.HeaderCRC, 0, at.BodyBytes, nil)
		}
		if m.SkipDamaged && model.CodeOf(err) == model.CodeCorrupt {
			r.Skipped++
			return nil
		}
		copyOf := messages.OriginalOf(rec.Session, rec.Sequence, rec.Parts)
		r.Records = append(r.Records, &messages.ScanVolumeReply_Record{
			Tenant: rec.Tenant, Path: rec.Path, Part: rec.Part, Crc32C: rec.ContentCRC(), CopyOf: copyOf,
			Extent: extentOf(m.Volume, state.Generation, at, messages.EncodingOf(rec.Encoding)),
		})
		return err
	})
}
