package snapshot

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/cespare/xxhash/v2"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/kv"
	"tiercel/store/vfs"
)

// Load reads the snapshot at index and hands its pairs to fn, chunk by chunk in key order. Every chunk is verified
// before fn sees it, but the file as a whole is verified only at the end. After an error the caller must discard all
// pairs. An error of fn ends the reading and is returned as it is.
//
// not_found: there is none; corrupt: it is damaged, with the offset.
func Load(fsys vfs.FS, index uint64, fn func([]kv.Pair) error) (Meta, error) {
	return loadFile(fsys, fileName(index), index, fn)
}

// LoadFile is Load for a snapshot file of any name and index: a backup.
func LoadFile(fsys vfs.FS, name string, fn func([]kv.Pair) error) (Meta, error) {
	return loadFile(fsys, name, anyIndex, fn)
}

// IsFile reports whether a file starts like a snapshot. It returns true for an unreadable file, so that loading it
// reports the cause.
func IsFile(fsys vfs.FS, name string) bool {
	f, err := fsys.OpenReadOnly(name)
	if err != nil {
		return true
	}
	defer f.Close() // nothing was written
	if size, err := f.Size(); err != nil || size < 4 {
		return err != nil
	}
	var magic [4]byte
	_, err = f.ReadAt(magic[:], 0)
	return err != nil || le.Uint32(magic[:]) == headerMagic
}

// anyIndex makes loadFile accept a snapshot of any index.
const anyIndex = 1<<64 - 1

func loadFile(fsys vfs.FS, name string, index uint64, fn func([]kv.Pair) error) (Meta, error) {
	const op = "load snapshot"
	f, err := fsys.OpenReadOnly(name)
	if errors.Is(err, fs.ErrNotExist) {
		return Meta{}, model.Errorf(model.CodeNotFound, op, "there is no %s", name)
	}
	if err != nil {
		return Meta{}, files.Unavailable(err, op, "%s cannot be opened", name)
	}
	size, err := f.Size()
	if err != nil {
		return Meta{}, errors.Join(files.Unavailable(err, op, "%s cannot be measured", name), f.Close())
	}
	r := reader{window: files.NewWindow(f, size), hash: xxhash.New(), fn: fn}
	meta, err := r.read()
	closeErr := f.Close()
	var callback fnError
	switch {
	case errors.As(err, &callback):
		return Meta{}, callback.error
	case files.IsReadFailure(err):
		return Meta{}, files.Unavailable(err, op, "%s cannot be read at byte %d", name, r.offset)
	case err == nil && index != anyIndex && meta.Index != index:
		err = fmt.Errorf("it holds the state at %d", meta.Index)
	}
	if err != nil {
		return Meta{}, model.Errorf(model.CodeCorrupt, op,
			"%s is damaged at byte %d; set it aside and use an older one: %w", name, r.offset, err)
	}
	if closeErr != nil {
		return Meta{}, files.Unavailable(closeErr, op, "%s cannot be closed", name)
	}
	return meta, nil
}

// Verify reads a snapshot to its end and returns an error if it is damaged.
func Verify(fsys vfs.FS, index uint64) (Meta, error) {
	return Load(fsys, index, func([]kv.Pair) error { return nil })
}

// fnError marks an error of the caller's function.
type fnError struct{ error }

// reader walks the blocks of a snapshot.
type reader struct {
	window *files.Window
	hash   *xxhash.Digest
	fn     func([]kv.Pair) error
	offset int64
	raw    []byte

	last          string
	pairs, chunks uint64
}

// block returns the payload of the next block, verified.
func (r *reader) block() (magic uint32, payload []byte, err error) {
	p, err := r.window.Need(r.offset, blockHeader)
	if err != nil {
		return 0, nil, files.ReadFailure(err)
	}
	magic, n, err := blockLength(p)
	if err != nil {
		return 0, nil, err
	}
	if p, err = r.window.Need(r.offset, blockHeader+n); err != nil {
		return 0, nil, files.ReadFailure(err)
	}
	if len(p) < blockHeader+n {
		return 0, nil, errBlockShort
	}
	if blockCRC(p) != le.Uint32(p[8:]) {
		return 0, nil, errBlockCRC
	}
	return magic, p[blockHeader:], nil
}

func (r *reader) read() (Meta, error) {
	magic, payload, err := r.block()
	if err == nil && magic != headerMagic {
		err = errBlockMagic
	}
	if err != nil {
		return Meta{}, err
	}
	meta, err := decodeMeta(payload)
	if err != nil {
		return Meta{}, err
	}
	for {
		r.offset += int64(blockHeader + len(payload))
		if magic, payload, err = r.block(); err != nil {
			return meta, err
		}
		switch magic {
		case chunkMagic:
			err = r.chunk(payload)
		case trailerMagic:
			return meta, r.trailer(payload)
		default:
			err = errBlockMagic
		}
		if err != nil {
			return meta, err
		}
	}
}

func (r *reader) chunk(payload []byte) error {
	pairs, raw, err := unpackChunk(payload, r.raw)
	if err != nil {
		return err
	}
	r.raw = raw[:cap(raw)]
	_, _ = r.hash.Write(raw) // never fails
	for i := range pairs {
		if r.pairs > 0 && pairs[i].Key <= r.last {
			return errChunkOrder
		}
		r.last = pairs[i].Key
		r.pairs++
	}
	r.chunks++
	if err := r.fn(pairs); err != nil {
		return fnError{err}
	}
	return nil
}

func (r *reader) trailer(payload []byte) error {
	switch {
	case len(payload) != trailerBytes:
		return errBlockLength
	case le.Uint64(payload) != r.pairs || le.Uint64(payload[8:]) != r.chunks:
		return fmt.Errorf("it has %d pairs in %d chunks but should have %d in %d",
			r.pairs, r.chunks, le.Uint64(payload), le.Uint64(payload[8:]))
	case le.Uint64(payload[16:]) != r.hash.Sum64():
		return errors.New("the file does not match its checksum")
	case r.offset+int64(blockHeader+len(payload)) != r.window.Size:
		return errors.New("there is more after its end")
	}
	return nil
}
