package volume

import (
	"errors"
	"io"
	"io/fs"
	"slices"
	"sync"
	"syscall"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// wholeRead is the size up to which a record is read with one pread.
const wholeRead = 128 << 10

var readBuffers = sync.Pool{New: func() any { return new([wholeRead]byte) }}

// ReadBody appends the bytes [from,to) of a record's body to dst and returns it;
// dst is unchanged on an error. The record is the one that was Placed at offset
// with this length and header checksum: header and every block that is read are
// verified. A record of up to 128 KiB costs one pread; of a larger one only the
// header and the 64 KiB blocks that cover the range are read.
//
// Errors: corrupt when the bytes are not that record's; unavailable when the
// copy is missing, has only a fragment, or does not reach so far (it is behind); invalid_argument for
// a range that the record does not have.
func (v *Store) ReadBody(
	id model.VolumeID, offset, recordBytes uint64, headerCRC uint32, from, to uint64, dst []byte,
) ([]byte, error) {
	at := Placed{Offset: offset, RecordBytes: recordBytes, HeaderCRC: headerCRC}
	err := v.read(id, at, from, to, func(r bodyReader) error {
		out, err := r.read(dst)
		if err == nil {
			dst = out
		}
		return err
	})
	return dst, err
}

func newBodyReader(id model.VolumeID, at Placed, from, to uint64) (bodyReader, error) {
	if at.RecordBytes < recordFixedBytes || at.RecordBytes > MaxRecordBytes || at.Offset > 1<<62 || from > to ||
		to > model.MaxBodyBytes {
		return bodyReader{}, model.Errorf(model.CodeInvalidArgument, "read",
			"bytes %d to %d of a record of %d bytes at %d of volume %d cannot exist", from, to, at.RecordBytes,
			at.Offset, id)
	}
	return bodyReader{
		volume: id, offset: int64(at.Offset), recordBytes: int(at.RecordBytes), crc: at.HeaderCRC,
		from: int(from), to: int(to),
	}, nil
}

// read calls use with a reader of the copy, and records the damage that it finds.
func (v *Store) read(id model.VolumeID, at Placed, from, to uint64, use func(bodyReader) error) error {
	r, err := newBodyReader(id, at, from, to)
	if err != nil {
		return err
	}
	vol, err := v.find("read", id)
	if err != nil {
		return err
	}
	h, err := v.handles.take(vol)
	if err != nil {
		return vol.readError(at.Offset, at.RecordBytes, err)
	}
	r.file = h.file
	err = use(r)
	v.handles.release(h)
	if err != nil {
		err = vol.readError(at.Offset, at.RecordBytes, err)
		if model.CodeOf(err) == model.CodeCorrupt {
			v.suspect(id)
			v.damagedReads.Add(1)
		}
	}
	return err
}

// DamagedReads returns how often ReadBody has met damage.
func (v *Store) DamagedReads() uint64 { return v.damagedReads.Load() }

// errRange means that the range exceeds the record's body.
var errRange = errors.New("the record's body is shorter than the range")

// readError maps a failed read to an error code. A mismatch beyond the intact end means that the copy is behind, not
// damaged.
func (v *volume) readError(offset, recordBytes uint64, err error) error {
	const op = "read"
	end := v.snapshot().End
	// A file that ends within the record also counts as behind. MissingFiles detects a truncated one.
	behind := errors.Is(err, io.ErrUnexpectedEOF) || offset+recordBytes > end
	switch {
	case errors.Is(err, errRange):
		return model.Errorf(model.CodeInvalidArgument, op, "the record at byte %d of volume %d: %w", offset, v.id, err)
	case errors.Is(err, fs.ErrNotExist):
		return files.Errorf(err, model.CodeUnavailable, op,
			"the file of volume %d is missing; if the volume has another copy, a running cluster restores it from that",
			v.id)
	// Only the simulated file system returns this, after a simulated crash.
	case errors.Is(err, vfs.ErrCrashed):
		return files.Errorf(err, model.CodeUnavailable, op, "volume %d cannot be read", v.id)
	case behind:
		return model.Errorf(model.CodeUnavailable, op,
			"volume %d is behind: the record at byte %d ends at %d, the copy at %d", v.id, offset,
			offset+recordBytes, end).
			With(model.DetailReason, model.ReasonBehind)
	// EIO counts as damage, like a wrong checksum: the copy becomes a suspect, which the scrubber checks.
	case isMismatch(err) || errors.Is(err, syscall.EIO):
		return files.Errorf(err, model.CodeCorrupt, op,
			"the record at byte %d of volume %d is damaged; if the volume has another copy, it is read and restored "+
				"from that", offset, v.id)
	}
	return files.Errorf(err, model.CodeUnavailable, op,
		"the record at byte %d of volume %d cannot be read", offset, v.id)
}

// isMismatch reports whether the bytes were read, but are not the expected record. An error of the disk is no mismatch.
func isMismatch(err error) bool {
	var bad *recordError
	return errors.As(err, &bad)
}

// bodyReader reads one range of one record.
type bodyReader struct {
	file        vfs.File
	volume      model.VolumeID
	offset      int64
	recordBytes int
	crc         uint32
	from, to    int
}

func (r *bodyReader) read(dst []byte) ([]byte, error) {
	buf := readBuffers.Get().(*[wholeRead]byte)
	defer readBuffers.Put(buf)
	if r.recordBytes > wholeRead {
		return r.readLarge(dst, buf)
	}
	p := buf[:r.recordBytes]
	if err := vfs.ReadFull(r.file, p, r.offset); err != nil {
		return nil, err
	}
	h, err := r.header(p)
	if err != nil {
		return nil, err
	}
	if r.to > h.bodyBytes {
		return nil, errRange
	}
	body := p[h.bytes():]
	first := r.from / recordBlock
	last := blocksOf(r.to)
	// Verify only the blocks that cover the range, so that damage in another block does not fail this read.
	if first < last {
		if err := h.checkBlocks(body[first*recordBlock:min(last*recordBlock, len(body))], first); err != nil {
			return nil, err
		}
	}
	return append(dst, body[r.from:r.to]...), nil
}

// header is anyHeader for a record with its whole body.
func (r *bodyReader) header(p []byte) (recordHeader, error) {
	h, err := r.anyHeader(p)
	if err == nil && h.fragment.Scheme.Coded() {
		err = errFragment
	}
	return h, err
}

// anyHeader decodes the header at the start of p and checks that it is the one asked for.
func (r *bodyReader) anyHeader(p []byte) (recordHeader, error) {
	h, err := decodeHeader(p)
	switch {
	case err != nil:
		return h, err
	case h.crc != r.crc:
		return h, &recordError{what: "another record lies there"}
	case h.volume != uint64(r.volume):
		return h, &recordError{what: "the record there belongs to another volume"}
	case h.recordBytes() != r.recordBytes:
		return h, &recordError{what: "the record there has another length"}
	}
	return h, nil
}

// readLarge reads header and range separately. Whole blocks go straight into dst; blocks of which only a part is wanted
// go through buf.
func (r *bodyReader) readLarge(dst []byte, buf *[wholeRead]byte) ([]byte, error) {
	head := buf[:min(r.recordBytes, maxHeaderBytes)]
	if err := vfs.ReadFull(r.file, head, r.offset); err != nil {
		return nil, err
	}
	h, err := r.header(head)
	if err != nil {
		return nil, err
	}
	if r.to > h.bodyBytes {
		return nil, errRange
	}
	bodyAt := r.offset + int64(h.bytes())
	scratch := buf[maxHeaderBytes:][:recordBlock] // the header stays in front of it
	dst = slices.Grow(dst, r.to-r.from)
	for at := r.from; at < r.to; {
		block := at / recordBlock
		blockFrom := block * recordBlock
		blockTo := min(blockFrom+recordBlock, h.bodyBytes)
		if at == blockFrom && r.to >= blockTo {
			// From here on whole blocks, up to the last that ends within the range.
			end := r.to
			// The body's last block is whole even if it is short, so the end of the body is not rounded down.
			if end < h.bodyBytes {
				end = end / recordBlock * recordBlock
			}
			p := dst[len(dst):][:end-at]
			if err := vfs.ReadFull(r.file, p, bodyAt+int64(at)); err != nil {
				return nil, err
			}
			if err := h.checkBlocks(p, block); err != nil {
				return nil, err
			}
			dst = dst[:len(dst)+len(p)]
			at = end
			continue
		}
		p := scratch[:blockTo-blockFrom]
		if err := vfs.ReadFull(r.file, p, bodyAt+int64(blockFrom)); err != nil {
			return nil, err
		}
		if err := h.checkBlocks(p, block); err != nil {
			return nil, err
		}
		upTo := min(r.to, blockTo)
		dst = append(dst, p[at-blockFrom:upTo-blockFrom]...)
		at = upTo
	}
	return dst, nil
}
