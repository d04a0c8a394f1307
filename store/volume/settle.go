package volume

import (
	"cmp"
	"errors"
	"io"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// Trim cuts a fenced copy to end, if it is longer, and returns its length. A copy that was offline while its volume was
// sealed may hold bytes that no file references. The shorter watermark is durable before anything is cut. The remaining
// bytes are durable when it returns.
//
// conflict: the copy still takes appends.
func (v *Store) Trim(id model.VolumeID, end uint64) (length uint64, err error) {
	const op = "trim volume"
	vol, err := v.fenced(op, id)
	if err != nil {
		return 0, err
	}
	defer vol.work.Unlock()
	state := vol.snapshot()
	f, err := v.fs.Open(volName(vol.tier, id))
	if err != nil {
		return 0, files.Unavailable(err, op, "volume %d cannot be opened", id)
	}
	defer func() { err = closed(f, err) }()
	size, err := f.Size()
	if err != nil {
		return 0, files.Unavailable(err, op, "volume %d cannot be measured", id)
	}
	// The file may have bytes beyond its intact records, or may have been truncated by another process. So both lengths
	// are compared, and the size passed to cut never extends the file.
	if end = max(end, DataStart); uint64(size) > end || state.End > end {
		if err := vol.cut(v.fs, f, end, min(end, uint64(size))); err != nil {
			return 0, err
		}
		state = vol.snapshot()
	}
	// Bytes found after a restart may never have reached the disk.
	if state.Watermark < state.End {
		if err := rewriteAndSync(f, state.Watermark, state.End); err != nil {
			return 0, files.Unavailable(err, op, "volume %d cannot be made durable", id)
		}
		vol.publish(state.End, state.End, state.Damage)
	}
	return state.End, nil
}

// cut shortens the file of a fenced copy to size, because its volume ends at end.
func (v *volume) cut(fsys vfs.FS, f vfs.File, end, size uint64) error {
	const op = "trim volume"
	// The writer's running digest covers the bytes that are cut off. Seal must not use it after Fill has added others.
	if err := v.endWriter(); err != nil {
		return files.Unavailable(err, op, "the writer of volume %d cannot be closed", v.id)
	}
	state := v.snapshot()
	meta := v.meta
	// Use end, not size: if the file has lost durable bytes before end, the next start must still report that.
	meta.watermark = min(meta.watermark, end)
	// The digest covers bytes that are cut off, so the copy must be verified and sealed again.
	if meta.sealedEnd > end {
		meta.sealed = false
		meta.sealedEnd = 0
		meta.digest = volumeMeta{}.digest
	}
	if err := v.saveMeta(fsys, meta); err != nil {
		return files.Unavailable(err, op, "the meta of volume %d cannot be written", v.id)
	}
	// Publish the shorter length first. Otherwise, if the truncation fails halfway, a check could read past the new end
	// and report damage.
	length := min(state.End, size)
	v.publish(length, min(state.Watermark, length), state.Damage)
	if err := errors.Join(f.Truncate(int64(size)), f.Sync()); err != nil {
		return files.Unavailable(err, op, "volume %d cannot be cut to %d bytes", v.id, size)
	}
	return nil
}

// Fill adds bytes of another copy at the end of a fenced one and makes them durable. The bytes are not verified until
// Settle.
//
// conflict: offset is not the copy's end, or it still takes appends.
func (v *Store) Fill(id model.VolumeID, offset uint64, data []byte) (err error) {
	const op = "fill volume"
	vol, err := v.fenced(op, id)
	if err != nil {
		return err
	}
	defer vol.work.Unlock()
	state := vol.snapshot()
	if offset != state.End {
		return model.Errorf(model.CodeConflict, op, "volume %d ends at byte %d, not %d", id, state.End, offset)
	}
	f, err := v.fs.Open(volName(vol.tier, id))
	if err != nil {
		return files.Unavailable(err, op, "volume %d cannot be opened", id)
	}
	defer func() { err = closed(f, err) }()
	err = vfs.WriteDirect(f, vfs.Pieces{data}, int64(offset))
	if err = errors.Join(err, f.Sync()); err != nil {
		return files.Unavailable(err, op, "volume %d cannot be written at byte %d", id, offset)
	}
	end := offset + uint64(len(data))
	vol.publish(end, end, state.Damage)
	return nil
}

// ReadRaw reads up to most bytes of a copy at offset, not beyond its watermark.
func (v *Store) ReadRaw(id model.VolumeID, offset uint64, most int) (data []byte, watermark uint64, err error) {
	return v.readRaw(id, offset, most, false)
}

// Salvage is ReadRaw for a failing disk, which may be unable to sync and so to raise a watermark. It reads up to the
// end of the intact records, but still returns the watermark.
func (v *Store) Salvage(id model.VolumeID, offset uint64, most int) (data []byte, watermark uint64, err error) {
	return v.readRaw(id, offset, most, true)
}

func (v *Store) readRaw(id model.VolumeID, offset uint64, most int, unsynced bool) ([]byte, uint64, error) {
	const op = "read volume"
	vol, err := v.find(op, id)
	if err != nil {
		return nil, 0, err
	}
	state := vol.snapshot()
	watermark := state.Watermark
	end := state.Watermark
	if unsynced {
		end = state.End
	}
	if offset >= end {
		return nil, watermark, nil
	}
	h, err := v.handles.take(vol)
	if err != nil {
		return nil, 0, files.Unavailable(err, op, "volume %d cannot be opened", id)
	}
	defer v.handles.release(h)
	data := make([]byte, min(uint64(most), end-offset))
	if _, err := h.file.ReadAt(data, int64(offset)); err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, files.Unavailable(err, op, "volume %d cannot be read at byte %d", id, offset)
	}
	return data, watermark, nil
}

// fenced returns a copy that takes no more appends, with its work lock held. It returns conflict if the copy is not
// fenced, and does not fence it.
func (v *Store) fenced(op string, id model.VolumeID) (*volume, error) {
	vol, err := v.locked(op, id)
	if err != nil {
		return nil, err
	}
	switch {
	case vol.broken:
		err = vol.brokenError(op)
	case !vol.meta.fenced:
		err = model.Errorf(model.CodeConflict, op, "volume %d still takes appends; fence it first", id)
	}
	if err != nil {
		vol.work.Unlock()
		return nil, err
	}
	return vol, nil
}

// closed closes f. It returns err, or else the error of closing.
func closed(f vfs.File, err error) error {
	closeErr := files.Unavailable(f.Close(), "close volume", "a volume cannot be closed")
	return cmp.Or(err, closeErr)
}
