package snapshot

import (
	"bytes"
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

// CheckHeader returns the error that LoadFile would return for the header of a file, such as that of another format. It
// does not read the rest of the file.
func CheckHeader(fsys vfs.FS, name string) error {
	r := Reader{fs: fsys, name: name, index: anyIndex}
	defer r.Close()
	_, err := r.Next()
	return err
}

// anyIndex makes loadFile accept a snapshot of any index.
const anyIndex = 1<<64 - 1

// loadFile only verifies the file if fn is nil.
func loadFile(fsys vfs.FS, name string, index uint64, fn func([]kv.Pair) error) (Meta, error) {
	r := Reader{fs: fsys, name: name, index: index, fn: fn}
	for {
		if done, err := r.Next(); err != nil {
			return Meta{}, err
		} else if done {
			return r.meta, nil
		}
	}
}

// Verify reads a snapshot to its end and returns an error if it is damaged.
func Verify(fsys vfs.FS, index uint64) (Meta, error) { return Load(fsys, index, nil) }

// NewReader returns a Reader that does the work of Load, or of Verify if fn is nil. Its first step opens the file.
func NewReader(fsys vfs.FS, index uint64, fn func([]kv.Pair) error) *Reader {
	return &Reader{fs: fsys, name: fileName(index), index: index, fn: fn}
}

// ReadMeta returns the description of a snapshot. It verifies nothing else.
func ReadMeta(fsys vfs.FS, index uint64) (Meta, error) {
	r := NewReader(fsys, index, nil)
	defer r.Close()
	_, err := r.Next()
	return r.meta, err
}

// Meta returns the snapshot's description, after the first step.
func (r *Reader) Meta() Meta { return r.meta }

// Percent returns how much of the file has been read, after the first step.
func (r *Reader) Percent() int64 { return 100 * r.offset / max(1, r.window.Size) }

// fnError marks an error of the caller's function.
type fnError struct{ error }

// Reader walks the blocks of a snapshot. It is used by one goroutine at a time.
type Reader struct {
	fs    vfs.FS
	name  string
	index uint64
	fn    func([]kv.Pair) error

	file   vfs.File
	window *files.Window
	hash   xxhash.Digest
	meta   Meta
	offset int64
	raw    []byte

	last          []byte // key
	pairs, chunks uint64
}

const opLoad = "load snapshot"

// Next verifies one block. The first call opens the file and reads only the header, which CheckHeader and ReadMeta rely
// on. When Next returns done or an error, the file is closed, and Next must not be called again.
func (r *Reader) Next() (done bool, err error) {
	if r.window == nil {
		var size int64
		r.file, size, err = openFile(r.fs, opLoad, r.name)
		r.window = files.NewWindow(r.file, size)
	}
	if err == nil {
		done, err = r.read()
		err = r.explain(err)
	}
	if done || err != nil {
		r.Close()
	}
	return done, err
}

// Close ends the reading early. It does nothing if the file is not open.
func (r *Reader) Close() {
	if r.file != nil {
		_ = r.file.Close() // nothing was written
		r.file = nil
	}
}

// openFile opens a snapshot's file for reading, and returns its size.
func openFile(fsys vfs.FS, op, name string) (vfs.File, int64, error) {
	f, err := fsys.OpenReadOnly(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, model.Errorf(model.CodeNotFound, op, "there is no %s", name)
	}
	if err != nil {
		return nil, 0, files.Unavailable(err, op, "%s cannot be opened", name)
	}
	size, err := f.Size()
	if err != nil {
		_ = f.Close() // nothing was written
		return nil, 0, files.Unavailable(err, op, "%s cannot be measured", name)
	}
	return f, size, nil
}

// explain gives an error of read its code, the file's name and the offset.
func (r *Reader) explain(err error) error {
	if err == nil {
		return nil
	}
	var callback fnError
	switch {
	// The file has an unsupported version, and is not damaged.
	case model.ReasonOf(err) == model.ReasonFormat:
		return err
	case errors.As(err, &callback):
		return callback.error
	// block marks the errors of the disk. They say nothing about the content, so the file is not reported as corrupt.
	case files.IsReadFailure(err):
		return files.Unavailable(err, opLoad, "%s cannot be read at byte %d", r.name, r.offset)
	}
	return model.Errorf(model.CodeCorrupt, opLoad,
		"%s is damaged at byte %d; set it aside and use an older one: %w", r.name, r.offset, err)
}

// block returns the payload of the next block, verified.
func (r *Reader) block() (magic uint32, payload []byte, err error) {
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

// read handles the next block, and reports whether it was the last.
func (r *Reader) read() (last bool, err error) {
	magic, payload, err := r.block()
	switch {
	case err != nil:
	case magic == headerMagic && r.offset == 0:
		r.hash.Reset()
		r.meta, err = decodeMeta(r.name, payload)
	case magic == chunkMagic && r.offset > 0:
		err = r.chunk(payload)
	case magic == trailerMagic && r.offset > 0:
		return true, r.trailer(payload)
	default:
		err = errBlockMagic
	}
	if err == nil {
		r.offset += int64(blockHeader + len(payload))
	}
	return false, err
}

func (r *Reader) chunk(payload []byte) error {
	var pairs []kv.Pair
	if r.fn != nil {
		pairs = make([]kv.Pair, 0, r.pairs/max(1, r.chunks)*9/8) // a little more than the chunks so far had
	}
	raw, err := unpackChunk(payload, r.raw, func(key, value []byte) error {
		// Keys must ascend strictly, also across chunks. The first has no predecessor, and may be empty.
		if r.pairs > 0 && bytes.Compare(key, r.last) <= 0 {
			return errChunkOrder
		}
		r.last = append(r.last[:0], key...)
		r.pairs++
		if r.fn != nil {
			// Key and value share one allocation, and none with other pairs: a dropped pair frees its memory.
			both := string(key) + string(value)
			pairs = append(pairs, kv.Pair{Key: both[:len(key)], Value: both[len(key):]})
		}
		return nil
	})
	if err != nil {
		return err
	}
	r.raw = raw[:cap(raw)]
	_, _ = r.hash.Write(raw) // never fails
	r.chunks++
	if r.fn == nil {
		return nil
	}
	if err := r.fn(pairs); err != nil {
		return fnError{err}
	}
	return nil
}

// trailer checks the file as a whole. The checksums of single blocks cannot reveal a missing or foreign chunk, or a
// snapshot under the name of another index.
func (r *Reader) trailer(payload []byte) error {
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
	case r.index != anyIndex && r.meta.Index != r.index:
		return fmt.Errorf("it holds the state at %d", r.meta.Index)
	}
	return nil
}
