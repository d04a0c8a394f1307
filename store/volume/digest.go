package volume

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/zeebo/xxh3"

	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// digester computes the digest of a volume: XXH3-128 of its record headers, which contain the checksums of all blocks.
// It leaves out the fragment's index, so all members of a coded volume have the same digest.
type digester struct{ hash *xxh3.Hasher }

func newDigester() *digester { return &digester{xxh3.New()} }

func (d *digester) add(header []byte) {
	// Byte 4 has the record's flags. A coded header is hashed in two parts, around the byte with the fragment's index.
	if header[4]&recordCoded != 0 {
		_, _ = d.hash.Write(header[:recordIndexOffset]) // it never fails
		header = header[recordIndexOffset+1:]
	}
	_, _ = d.hash.Write(header)
}

func (d *digester) sum() []byte {
	sum := d.hash.Sum128().Bytes()
	return sum[:]
}

// digestAt returns the digest of the records up to end, or nil if they must be read for it. The writer may be nil. The
// writer's running digest is used only if the writer is healthy, ends exactly at end, and its file was neither deleted
// nor truncated.
func (w *Writer) digestAt(end uint64) []byte {
	if w == nil || w.digest == nil || w.poisoned != nil || end != w.End() ||
		w.file.Linked() != nil || files.SizeAtLeast(w.file, end) != nil {
		return nil
	}
	return w.digest.sum()
}

// readDigest is digestOf for the file of a copy. It fails as described at unreadable.
func (v *Store) readDigest(op string, vol *volume, end uint64, open opener) ([]byte, error) {
	f, err := open(volName(vol.tier, vol.id))
	if err != nil {
		return nil, unreadable(op, vol, err)
	}
	sum, err := vol.meta.digestOf(f, end)
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, unreadable(op, vol, err)
	}
	return sum, nil
}

// digestOf verifies every record up to end, which must be a record boundary, and returns their digest.
func (m *volumeMeta) digestOf(f vfs.File, end uint64) ([]byte, error) {
	w := files.NewWindow(f, int64(end))
	digest := newDigester()
	if !m.hasFileHeader(w) {
		return nil, &recordError{what: "the header of the file is damaged"}
	}
	for offset := uint64(DataStart); offset < end; {
		n, err := m.hashRecord(w, offset, digest)
		if err != nil {
			return nil, fmt.Errorf("the record at byte %d: %w", offset, err)
		}
		offset += n
	}
	return digest.sum(), nil
}

// hashRecord verifies the record at an offset, adds it to a digest, and returns its length. That is only an estimate
// after an error.
func (m *volumeMeta) hashRecord(w *files.Window, offset uint64, digest *digester) (uint64, error) {
	h, err := verifyAt(w, m.id, int64(offset))
	if err != nil {
		return uint64(h.recordBytes()), err
	}
	// Neither the header's checksum nor the digest covers the fragment's index. Only this comparison detects an intact
	// record of another member.
	if h.fragment != m.fragment {
		return 0, &recordError{what: fmt.Sprintf("the record has fragment %d", h.fragment.Index)}
	}
	digest.add(h.raw)
	return uint64(h.recordBytes()), nil
}

// hasFileHeader returns false only if the file's header can be read and is wrong. A read error is left to the read of
// the first record, which reports it as an error of the disk.
func (m *volumeMeta) hasFileHeader(w *files.Window) bool {
	header, err := w.Need(0, DataStart)
	return err != nil || bytes.Equal(header, m.fileHeader())
}
