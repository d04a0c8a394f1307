package volume

import (
	"errors"
	"io"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// Walk visits the records of a volume in order, starting at the record boundary from (DataStart for all). It reads only
// headers, so rec has no body and bodies are not verified. It skips damaged bytes up to the next intact record, so it
// may visit records beyond State.End.
func (v *Store) Walk(id model.VolumeID, from uint64, fn func(rec Record, placed Placed) error) error {
	return v.walk(id, from, func(h *recordHeader, offset uint64) error { return fn(h.record(nil), h.placed(offset)) })
}

func (v *Store) walk(id model.VolumeID, from uint64, fn func(*recordHeader, uint64) error) (err error) {
	_, f, err := v.openToRead("walk volume", id, v.fs.OpenReadOnly)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	return walkHeaders(f, id, int64(max(from, DataStart)), size, fn)
}

// Header returns the record at an offset, without its body.
func (v *Store) Header(id model.VolumeID, offset uint64) (found Record, err error) {
	// Stop at the first record. Walk skips damaged bytes, so that record may begin after offset.
	err = v.Walk(id, offset, func(rec Record, placed Placed) error {
		if placed.Offset == offset {
			found = rec
			return io.EOF
		}
		return io.ErrUnexpectedEOF
	})
	// Only the callback's io.EOF means success. Every other result, also an error of the disk, is reported as no
	// record.
	if errors.Is(err, io.EOF) {
		return found, nil
	}
	return found, model.Errorf(model.CodeUnavailable, "read header", "volume %d has no record at %d", id, offset)
}

func walkHeaders(f vfs.File, id model.VolumeID, off, end int64, fn func(*recordHeader, uint64) error) error {
	buf := make([]byte, maxHeaderBytes)
	var p []byte // what was read from off on; one read has the headers of several small records
	for off < end {
		// An error may only mean that the rest of the previous read is too short. Read at off before judging.
		h, err := decodeHeader(p)
		if err != nil {
			p = buf[:min(int64(len(buf)), end-off)]
			if err := vfs.ReadFull(f, p, off); err != nil {
				return files.Unavailable(err, "walk volume", "volume %d cannot be read at %d", id, off)
			}
			h, err = decodeHeader(p)
		}
		// A record that the end of the file cuts off is skipped like a damaged one, although its header is intact.
		if err == nil && h.volume == uint64(id) && off+int64(h.recordBytes()) <= end {
			if err := fn(&h, uint64(off)); err != nil {
				return err
			}
			off += int64(h.recordBytes())
			p = p[min(len(p), h.recordBytes()):]
			continue
		}
		p = nil
		if off, err = nextRecord(files.NewWindow(f, end), id, off); err != nil {
			return files.Unavailable(err, "walk volume", "volume %d cannot be read at %d", id, off)
		}
	}
	return nil
}
