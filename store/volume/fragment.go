package volume

import (
	"errors"
	"io"
	"slices"
	"syscall"

	"tiercel/cluster/model"
	"tiercel/store/erasure"
	"tiercel/store/vfs"
)

// errFragment means that a copy stores another part of the record than was asked for.
var errFragment = errors.New("this copy has another fragment of it")

// ReadFragment returns the bytes [from, to) of a coded record's fragment, which must be whole blocks. It lists damaged
// blocks in the piece. Otherwise it fails like ReadBody, or with unavailable if this copy has another fragment. It
// uses buf if that is large enough.
func (v *Store) ReadFragment(
	id model.VolumeID, at Placed, fragment int, from, to uint64, buf []byte,
) (p erasure.Piece, _ error) {
	err := v.read(id, at, from, to, func(r bodyReader) (err error) {
		p, err = r.readFragment(fragment, buf)
		return err
	})
	// Bad blocks beyond the intact end mean that the copy is behind, not damaged.
	if state, _ := v.State(id); len(p.Damaged) > 0 && at.Offset+at.RecordBytes <= state.End {
		v.suspect(id)
		v.damagedReads.Add(1)
	}
	return p, err
}

// ReadFragmentAside is like ReadFragment, but searches the copies as ReadAside does.
func (v *Store) ReadFragmentAside(
	id model.VolumeID, at Placed, fragment int, from, to uint64,
) (p erasure.Piece, _ error) {
	err := v.readAside(id, at, from, to, func(r bodyReader) (err error) {
		p, err = r.readFragment(fragment, nil)
		return err
	})
	return p, err
}

func (r *bodyReader) readFragment(fragment int, buf []byte) (erasure.Piece, error) {
	head := make([]byte, min(r.recordBytes, maxHeaderBytes))
	if err := vfs.ReadFull(r.file, head, r.offset); err != nil {
		return erasure.Piece{}, err
	}
	h, err := r.anyHeader(head)
	switch {
	case err != nil:
		return erasure.Piece{}, err
	case !h.fragment.Scheme.Coded() || h.fragment.Index != fragment:
		return erasure.Piece{}, errFragment
	// Checksums cover whole blocks. Only the last block of the fragment may be shorter.
	case r.to > h.memberBytes() || r.from%recordBlock != 0 || (r.to%recordBlock != 0 && r.to != h.memberBytes()):
		return erasure.Piece{}, errRange
	}
	p := erasure.Piece{Data: slices.Grow(buf[:0], r.to-r.from)[:r.to-r.from], Checksums: h.checksums()}
	bodyAt := r.offset + int64(h.bytes())
	// After EIO the loop below reads each block separately, so that a bad sector costs only its own stripe.
	err = vfs.ReadFull(r.file, p.Data, bodyAt+int64(r.from))
	if err != nil && !errors.Is(err, syscall.EIO) {
		return erasure.Piece{}, err
	}
	number := r.from / recordBlock
	for block := range slices.Chunk(p.Data, recordBlock) {
		unread := err != nil && vfs.ReadFull(r.file, block, bodyAt+int64(number*recordBlock)) != nil
		if unread || h.checkBlocks(block, number) != nil {
			p.Damaged = append(p.Damaged, uint32(number))
		}
		number++
	}
	return p, nil
}

// RawHeader returns the header of the record that contains an offset, and where that record begins. It searches from
// the record boundary from. unavailable: this copy has no such intact header.
func (v *Store) RawHeader(id model.VolumeID, from, offset uint64) (header []byte, at uint64, _ error) {
	// The callback stops the walk with io.EOF. The walk skips damaged records, so the one found may begin after offset.
	err := v.walk(id, from, func(h *recordHeader, begin uint64) error {
		if begin+uint64(h.recordBytes()) <= offset {
			return nil
		}
		header = slices.Clone(h.raw)
		at = begin
		return io.EOF
	})
	if !errors.Is(err, io.EOF) || at > offset {
		return nil, 0, model.Errorf(model.CodeUnavailable, "read header", "volume %d has no record at %d", id, offset)
	}
	return header, at, nil
}

// HeaderFor converts the RawHeader of a record at an offset to the header that the member with fragment f stores.
// corrupt: it is not the header of a record of that scheme.
func HeaderFor(f model.Fragment, raw []byte, offset uint64) ([]byte, Placed, error) {
	h, err := decodeHeader(slices.Clone(raw))
	if err != nil || !f.Scheme.Coded() || h.fragment.Scheme != f.Scheme {
		return nil, Placed{}, model.Errorf(model.CodeCorrupt, "read header", "it is no header of a %s record", f.Scheme)
	}
	// The header's checksum leaves out this byte, and so stays valid.
	h.raw[recordIndexOffset] = byte(f.Index)
	return h.raw, h.placed(offset), nil
}
