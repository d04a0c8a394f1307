package volume

import (
	"cmp"
	"fmt"
	"sync"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

const (
	// separateBody is the size from which a body is written straight from the
	// caller's slice; a smaller one is copied next to its header, so that a batch
	// of small records is one write.
	separateBody = 64 << 10
	// maxAppendBuffer bounds the coalesced write.
	maxAppendBuffer = 4 << 20
)

// appendBuffers are shared by all disks, so that an idle writer holds no memory.
var appendBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Writer appends to one volume. Only one AppendBatch runs at a time. The volume can be read concurrently.
//
// A failed write is truncated and the writer stays usable. A failed Sync poisons the writer permanently, because the
// kernel may have dropped the written data and reports that only once.
type Writer struct {
	volumes    *Store
	volume     *volume
	file       vfs.File
	generation uint64

	// under volume.work
	hintAt   uint64 // watermark of the last hint
	hints    int
	digest   *digester // of all records in the file; nil if this writer has not seen exactly those
	poisoned error
	closed   bool
}

// AppendBatch writes records one after the other and, with sync, makes them and
// all before them durable before it returns. Either all are placed, in order, or
// none.
//
// Errors: invalid_argument for a record beyond its limits; cluster_full without
// space; volume_sealed when the volume was fenced or reopened elsewhere;
// unavailable when the disk failed (see Poisoned).
func (w *Writer) AppendBatch(recs []Record, sync bool) (placed []Placed, err error) {
	const op = "append"
	fragment := w.volume.snapshot().Fragment
	for i := range recs {
		if err := checkRecord(&recs[i], fragment); err != nil {
			return nil, err
		}
	}
	v := w.volume
	v.work.Lock()
	defer v.work.Unlock()
	if err := w.usable(op); err != nil {
		return nil, err
	}
	start := v.snapshot().End
	if err := files.SizeAtLeast(w.file, start); err != nil { // writing past the end would hide the truncation
		w.poison(err)
		return nil, files.Unavailable(err, op,
			"the file of volume %d was cut by another process; it takes no more appends", v.id)
	}
	placed, end, err := w.write(recs, start, sync)
	if err != nil {
		// The digest already includes the headers of this batch. Seal must now read the records instead.
		w.digest = nil
		if cutErr := w.file.Truncate(int64(start)); cutErr != nil {
			w.poison(fmt.Errorf("the remains of a failed write could not be truncated: %w", cutErr))
		}
		return nil, files.Unavailable(err, op, "volume %d cannot be written at byte %d", v.id, start)
	}
	if sync {
		if err := w.syncTo(end); err != nil {
			return nil, err
		}
		return placed, nil
	}
	// Even an unsynced append must not be acknowledged into a deleted file. syncTo makes the same check.
	if err := w.keep(end); err != nil {
		return nil, err
	}
	v.stateMu.Lock()
	v.state.End = end
	v.stateMu.Unlock()
	v.changed.Store(true)
	return placed, nil
}

// write puts the records at start and returns where they are and where they end. Large bodies bypass the page cache if
// a sync follows, because their writer waits for the device anyway.
func (w *Writer) write(recs []Record, start uint64, sync bool) (placed []Placed, end uint64, err error) {
	placed = make([]Placed, 0, len(recs))
	pooled := appendBuffers.Get().(*[]byte)
	defer appendBuffers.Put(pooled)
	buf := (*pooled)[:0]
	at := start
	end = start
	// After an error, flush writes nothing more. at is the end of what was flushed, and end that of what was encoded.
	flush := func(p vfs.Pieces, direct bool) {
		switch {
		case err != nil || p.Len() == 0:
		case direct:
			err = vfs.WriteDirect(w.file, p, int64(at))
		default:
			_, err = w.file.WriteAt(p.Joined(), int64(at))
		}
		at += uint64(p.Len())
	}
	for i := range recs {
		r := &recs[i]
		// Flush if the largest record that is copied into buf might not fit any more.
		if len(buf) > 0 && len(buf)+maxHeaderBytes+separateBody > maxAppendBuffer {
			flush(vfs.Pieces{buf}, false)
			buf = buf[:0]
		}
		var crc uint32
		before := len(buf)
		buf, crc = appendRecordHeader(buf, uint64(w.volume.id), w.generation, r, w.volume.meta.fragment)
		if w.digest != nil {
			w.digest.add(buf[before:])
		}
		p := Placed{
			Offset: end, RecordBytes: uint64(len(buf) - before + r.StoredBytes()), BodyBytes: uint64(r.bodyBytes()),
			HeaderCRC: crc,
		}
		if r.StoredBytes() < separateBody {
			buf = append(append(buf, r.Body...), r.Pieces.Joined()...)
		} else {
			flush(vfs.Pieces{buf}, false)
			buf = buf[:0]
			flush(r.stored(), sync)
		}
		placed = append(placed, p)
		end += p.RecordBytes
	}
	flush(vfs.Pieces{buf}, false)
	*pooled = buf
	return placed, end, err
}

// usable returns an error if the writer accepts no appends.
func (w *Writer) usable(op string) error {
	id := w.volume.id
	switch {
	case w.poisoned != nil:
		return files.Errorf(w.poisoned, model.CodeUnavailable, op,
			"volume %d takes no more appends because its disk failed", id)
	case w.closed || w.volume.gone.Load() || w.volume.meta.generation != w.generation:
		return model.Errorf(model.CodeVolumeSealed, op,
			"volume %d is not open at generation %d any more", id, w.generation)
	case w.volume.meta.fenced:
		return model.Errorf(model.CodeVolumeSealed, op, "volume %d is fenced at generation %d", id, w.generation)
	}
	return nil
}

func (w *Writer) poison(err error) {
	if w.poisoned == nil {
		w.poisoned = err
	}
}

// Poisoned returns the error that permanently disabled the writer, or nil. It may wait for the disk.
func (w *Writer) Poisoned() error {
	w.volume.work.Lock()
	defer w.volume.work.Unlock()
	return w.poisoned
}

// Sync makes everything appended so far durable.
func (w *Writer) Sync() error {
	w.volume.work.Lock()
	defer w.volume.work.Unlock()
	if err := w.usable("sync volume"); err != nil {
		return err
	}
	return w.sync()
}

func (w *Writer) sync() error { return w.syncTo(w.volume.snapshot().End) }

// syncTo syncs the file, whose records end at end, and raises end and watermark.
func (w *Writer) syncTo(end uint64) error {
	v := w.volume
	if err := w.file.Sync(); err != nil {
		w.poison(err)
		return files.Unavailable(err, "sync volume",
			"volume %d could not be made durable beyond byte %d and takes no more appends", v.id,
			v.snapshot().Watermark)
	}
	if err := w.keep(end); err != nil {
		return err
	}
	v.stateMu.Lock()
	v.state.End = end
	v.state.Watermark = end
	v.stateMu.Unlock()
	v.changed.Store(true)
	if end-w.hintAt >= w.volumes.opt.WatermarkEveryBytes {
		w.hint(end)
	}
	return nil
}

// hint writes the watermark to the .meta, without a sync. Errors are ignored, because a missing hint only makes a
// restart scan more.
func (w *Writer) hint(watermark uint64) {
	w.hintAt = watermark
	f, err := w.volumes.fs.Open(metaName(w.volume.tier, w.volume.id))
	if err != nil {
		return
	}
	// The slots alternate, so that a torn write leaves the previous hint intact.
	slot := int64(metaBlock * (1 + w.hints%metaHints))
	if _, err := f.WriteAt(encodeHint(w.generation, watermark), slot); err == nil {
		w.hints++
	}
	_ = f.Close() // a hint is best effort
}

// End is where the next record would go.
func (w *Writer) End() uint64 { return w.volume.snapshot().End }

// Watermark is the length that is durable.
func (w *Writer) Watermark() uint64 { return w.volume.snapshot().Watermark }

// Close ends the writer. If it is healthy all is made durable and the watermark
// stored, so that the next start has nothing to scan. The volume may be reopened
// with a higher generation. Closing again does nothing.
func (w *Writer) Close() error {
	const op = "close volume"
	v := w.volume
	v.work.Lock()
	defer v.work.Unlock()
	if w.closed {
		return nil
	}
	var err error
	// A fenced writer has stored its watermark with the fence. A poisoned one must not sync again, because a success
	// would make lost bytes count as durable.
	if w.usable(op) == nil {
		if err = w.sync(); err == nil {
			meta := v.meta
			meta.watermark = v.snapshot().Watermark
			err = v.saveMeta(w.volumes.fs, meta)
		}
	}
	endErr := v.endWriter()
	return files.Unavailable(cmp.Or(err, endErr), op, "volume %d cannot be closed cleanly", v.id)
}
