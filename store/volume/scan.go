package volume

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// recordAt reads the record at off through w and verifies every checksum. Bytes
// that are not a record of the volume are a *recordError, or the error of a
// block; an error of the disk is returned as it is. Header and body refer to w's
// buffer and are valid until its next use.
func recordAt(w *files.Window, volume model.VolumeID, off int64) (recordHeader, []byte, error) {
	h, err := headerAt(w, volume, off)
	if err != nil {
		return recordHeader{}, nil, err
	}
	p, err := w.Need(off, h.recordBytes())
	if err != nil {
		return recordHeader{}, nil, err
	}
	if len(p) < h.recordBytes() {
		return recordHeader{}, nil, errRecordShort
	}
	h.raw = p[:h.bytes():h.bytes()] // the buffer may have moved
	body := p[h.bytes():]
	if err := h.checkBlocks(body, 0); err != nil {
		return h, nil, err
	}
	return h, body, nil
}

// headerAt is recordAt for the header alone.
func headerAt(w *files.Window, volume model.VolumeID, off int64) (recordHeader, error) {
	p, err := w.Need(off, maxHeaderBytes)
	if err != nil {
		return recordHeader{}, err
	}
	h, err := decodeHeader(p)
	if err == nil && h.volume != uint64(volume) {
		err = &recordError{what: fmt.Sprintf("the record is of volume %d", h.volume)}
	}
	return h, err
}

// verifyAt is recordAt without the body. It reads block by block, so a large record does not grow the window.
func verifyAt(w *files.Window, volume model.VolumeID, off int64) (recordHeader, error) {
	h, err := headerAt(w, volume, off)
	if err != nil {
		return h, err
	}
	if off+int64(h.recordBytes()) > w.Size {
		return h, errRecordShort
	}
	// The header has the checksums of the blocks, and reading these overwrites the window's buffer.
	h.raw = slices.Clone(h.raw)
	for at := 0; at < h.memberBytes() && err == nil; at += recordBlock {
		var block []byte
		if block, err = w.Need(off+int64(h.bytes()+at), min(recordBlock, h.memberBytes()-at)); err == nil {
			err = h.checkBlocks(block, at/recordBlock)
		}
	}
	return h, err
}

// follows reports whether a record at off is valid after one of generation prev. Generations never decrease, and from
// m.start on all records have the current generation. This stops a scan at stale records that a reopening failed to cut
// off. For a received copy only the order is checked; its digest verifies the rest.
func (m *volumeMeta) follows(h *recordHeader, off, prev uint64) bool {
	switch {
	case h.generation < prev:
		return false
	// A received copy was fetched from other copies, and does not know where its generation began.
	case m.received:
		return h.generation <= m.generation
	case off >= m.start:
		return h.generation == m.generation
	}
	return h.generation < m.generation && off+uint64(h.recordBytes()) <= m.start
}

// intactEnd finds the end of the intact records from a record boundary on. Only
// errors of the disk are returned.
func (m *volumeMeta) intactEnd(r io.ReaderAt, size int64, from uint64) (uint64, error) {
	w := files.NewWindow(r, size)
	prev := uint64(0)
	for {
		h, _, err := recordAt(w, m.id, int64(from))
		if isMismatch(err) || (err == nil && !m.follows(&h, from, prev)) {
			return from, nil
		}
		if err != nil {
			return from, err
		}
		prev = h.generation
		from += uint64(h.recordBytes())
	}
}

// Scan walks all records of a volume in order and verifies every checksum. fn must not keep rec.Body, and stops the
// walk by returning an error. Damage does not end the walk: it resumes at the next intact record. At the end, damage is
// returned as a corrupt error that names volume, offset and count. Bad bytes beyond the intact end are not damage,
// unless they are below the watermark: they are leftovers of appends that were not acknowledged as durable.
func (v *Store) Scan(id model.VolumeID, fn func(offset uint64, rec Record, placed Placed) error) error {
	vol, f, err := v.openToRead("scan volume", id, v.fs.OpenDirect)
	if err != nil {
		return err
	}
	state := vol.snapshot()
	// The stored watermark exceeds End if the file has lost durable bytes. That loss must count as damage.
	err = scanRecords(f, id, max(state.End, vol.durable()), fn)
	return errors.Join(err, f.Close())
}

// CheckTail returns corrupt if the intact records of a copy are followed by a damaged record. Such a copy would
// otherwise only seem to be behind. A record that the end of the file cuts off is no damage: an interrupted write
// leaves one.
func (v *Store) CheckTail(id model.VolumeID) error {
	const op = "check volume"
	vol, f, err := v.openToRead(op, id, v.fs.OpenDirect)
	if err != nil {
		return err
	}
	end := vol.snapshot().End
	size, err := f.Size()
	if err == nil {
		_, _, err = recordAt(files.NewWindow(f, size), id, int64(end))
	}
	switch {
	// This includes a file that ends exactly with its intact records.
	case errors.Is(err, errRecordShort):
		err = nil
	case isMismatch(err):
		err = model.Errorf(model.CodeCorrupt, op, "the record at byte %d is damaged: %w", end, err)
	default:
		err = files.Unavailable(err, op, "volume %d cannot be read", id)
	}
	return closed(f, err)
}

// scanRecords does the work of Scan. Bad or missing bytes count as damage only before the offset promised.
func scanRecords(f vfs.File, id model.VolumeID, promised uint64, fn func(uint64, Record, Placed) error) error {
	const op = "scan volume"
	size, err := f.Size()
	if err != nil {
		return files.Unavailable(err, op, "volume %d cannot be measured", id)
	}
	w := files.NewWindow(f, size)
	off := int64(DataStart)
	damaged := 0
	firstAt := int64(0)
	firstWhat := ""
	note := func(at int64, what string) {
		damaged++
		if damaged == 1 {
			firstAt = at
			firstWhat = what
		}
	}
	for off < size {
		h, body, err := recordAt(w, id, off)
		var bad *recordError
		switch {
		case err == nil:
			if err := fn(uint64(off), h.record(body), h.placed(uint64(off))); err != nil {
				return err
			}
			off += int64(h.recordBytes())
		case errors.As(err, &bad):
			next, err := nextRecord(w, id, off)
			if err != nil {
				return files.Unavailable(err, op, "volume %d cannot be read at %d", id, off)
			}
			if off < int64(promised) {
				note(off, bad.what)
			}
			off = next
		default:
			return files.Unavailable(err, op, "volume %d cannot be read at %d", id, off)
		}
	}
	if off < int64(promised) {
		note(size, "the file ends too early")
	}
	if damaged == 0 {
		return nil
	}
	return model.Errorf(model.CodeCorrupt, op,
		"volume %d is damaged at byte %d: %s (damaged places: %d); if the volume has another copy, "+
			"a running cluster restores them from that", id, firstAt, firstWhat, damaged)
}

// nextRecord finds the next intact record after a bad one at off, or the end of the file. The magic number may also
// occur within a body, so a match counts only if a whole record of this volume verifies there.
func nextRecord(w *files.Window, id model.VolumeID, off int64) (_ int64, err error) {
	for {
		if off, err = w.Find(off+1, recordMagic); err != nil || off == w.Size {
			return off, err
		}
		if _, _, err = recordAt(w, id, off); !isMismatch(err) {
			return off, err
		}
	}
}
