package volume

import (
	"errors"
	"io"

	"github.com/zeebo/xxh3"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// Seal fences a copy, ends its writer and stores end and the digest of the file
// up to it; the bytes beyond stay. It returns the digest: XXH3-128 of [0,end),
// or of the record headers in a coded volume.
// Sealing again at the same end returns what is stored.
//
// Every record is verified first. All other copies will be compared with this digest, so it must not cover bytes that
// were corrupted while the volume was open.
//
// conflict: the copy is not durable up to end, or it was never whole; corrupt: a record
// is damaged. The copy stays fenced.
func (v *Store) Seal(id model.VolumeID, end uint64) (digest []byte, err error) {
	const op = "seal volume"
	vol, err := v.locked(op, id)
	if err != nil {
		return nil, err
	}
	defer vol.work.Unlock()
	watermark, err := v.fence(vol)
	if err != nil {
		return nil, err
	}
	if vol.snapshot().Partial {
		return nil, model.Errorf(model.CodeConflict, op,
			"volume %d is being received; only Settle seals it, when it is whole", id)
	}
	if vol.meta.sealed && vol.meta.sealedEnd == end {
		return append([]byte(nil), vol.meta.digest[:]...), nil
	}
	if end < DataStart || end > watermark {
		return nil, model.Errorf(model.CodeConflict, op,
			"volume %d is durable up to byte %d; it cannot be sealed at %d", id, watermark, end)
	}
	if err := vol.endWriter(); err != nil {
		return nil, files.Unavailable(err, op, "the writer of volume %d cannot be closed", id)
	}
	open := v.fs.OpenReadOnly // a failover waits for the seal, and the records are usually still cached
	if vol.snapshot().Damage != "" {
		open = v.fs.OpenDirect
	}
	sum, err := v.checkRecords(vol, end, open)
	if err != nil {
		if model.CodeOf(err) == model.CodeCorrupt {
			state := vol.snapshot()
			vol.publish(state.End, state.Watermark, err.Error())
		}
		return nil, err
	}
	meta := vol.meta
	meta.sealed, meta.sealedEnd, meta.watermark = true, end, max(meta.watermark, end)
	copy(meta.digest[:], sum)
	if err := vol.saveMeta(v.fs, meta); err != nil {
		return nil, files.Unavailable(err, op, "the seal of volume %d cannot be written", id)
	}
	state := vol.snapshot()
	vol.publish(state.End, state.Watermark, state.Damage)
	return sum, nil
}

func (v *Store) digest(vol *volume, end uint64, open opener) ([]byte, error) {
	f, err := open(volName(vol.tier, vol.id))
	if err != nil {
		return nil, err
	}
	sum, err := vol.meta.digestOf(f, end)
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	return sum, nil
}

// digester computes the digest of a file from the reads of a scan, so that the file is read only once.
type digester struct {
	vfs.File
	hash        *xxh3.Hasher
	hashed, end int64
}

func newDigester(f vfs.File, end uint64) *digester {
	return &digester{File: f, hash: xxh3.New(), end: int64(end)}
}

// ReadAt implements io.ReaderAt.
func (d *digester) ReadAt(p []byte, offset int64) (int, error) {
	if err := d.catchUp(min(offset, d.end)); err != nil {
		return 0, err
	}
	n, err := d.File.ReadAt(p, offset)
	if to := min(offset+int64(n), d.end); to > d.hashed {
		_, _ = d.hash.Write(p[d.hashed-offset : to-offset]) // it never fails
		d.hashed = to
	}
	return n, err
}

// catchUp hashes the bytes before an offset that the scan has not read.
func (d *digester) catchUp(to int64) error {
	missing := to - d.hashed
	if missing <= 0 {
		return nil
	}
	buffer := make([]byte, min(missing, files.WindowBytes))
	n, err := io.CopyBuffer(onlyWriter{d.hash}, io.NewSectionReader(d.File, d.hashed, missing), buffer)
	if d.hashed += n; err == nil && n < missing {
		err = io.ErrUnexpectedEOF
	}
	return err
}

func (d *digester) sum() ([]byte, error) {
	err := d.catchUp(d.end)
	sum := d.hash.Sum128().Bytes()
	return sum[:], err
}

// onlyWriter hides ReadFrom, so that io.CopyBuffer uses its buffer.
type onlyWriter struct{ io.Writer }
