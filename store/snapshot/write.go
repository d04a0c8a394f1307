package snapshot

import (
	"cmp"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/s2"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/kv"
	"tiercel/store/vfs"
)

// Writer writes one snapshot: chunks in key order, then Finish. Nothing
// is under snapshots/ before Finish. It is used by one goroutine at a time.
type Writer struct {
	fs     vfs.FS
	index  uint64
	tmp    string
	file   vfs.File
	offset int64
	failed error // the first failure; only Abort may follow
	done   bool

	unwritten   []byte // chunks that follow offset
	raw, packed []byte
	last        string
	pairs       uint64
	chunks      uint64
	hash        *xxhash.Digest
}

// Create begins the snapshot of the state that meta names.
func Create(fsys vfs.FS, meta Meta) (*Writer, error) {
	const op = "create snapshot"
	w := &Writer{
		fs: fsys, index: meta.Index, tmp: path.Join(files.TmpDir, path.Base(fileName(meta.Index))), hash: xxhash.New(),
	}
	header := meta.encode()
	if len(header) > maxHeader {
		return nil, model.Errorf(model.CodeInvalidArgument, op,
			"the snapshot's description has %d bytes; at most %d are allowed", len(header), maxHeader)
	}
	for _, dir := range []string{files.SnapshotsDir, files.TmpDir} {
		if err := fsys.MkdirAll(dir); err != nil {
			return nil, files.Unavailable(err, op, "%s/ cannot be made", dir)
		}
	}
	var err error
	if w.file, err = files.CreateTmp(fsys, w.tmp); err != nil {
		return nil, files.Unavailable(err, op, "%s cannot be made", w.tmp)
	}
	if err := w.write(appendBlock(nil, headerMagic, header)); err != nil {
		return nil, errors.Join(err, w.Abort())
	}
	return w, nil
}

// write appends the unwritten chunks and a block to the file.
func (w *Writer) write(block []byte) error {
	p := append(w.unwritten, block...)
	w.unwritten = p[:0]
	if _, err := w.file.WriteAt(p, w.offset); err != nil {
		w.failed = files.Unavailable(err, "write snapshot", "snapshot %d cannot be written", w.index)
		return w.failed
	}
	w.offset += int64(len(p))
	return nil
}

// WriteChunk appends pairs in one or more chunks. Their keys must ascend and follow all earlier keys. After an error,
// call only Abort.
func (w *Writer) WriteChunk(pairs []kv.Pair) error {
	const op = "write snapshot"
	if w.failed != nil {
		return w.failed
	}
	w.raw = w.raw[:0]
	count := 0
	for _, p := range pairs {
		switch {
		case len(p.Key)+len(p.Value) > MaxPairBytes:
			w.failed = model.Errorf(model.CodeInvalidArgument, op,
				"the pair of key %.64q has %d bytes; a snapshot takes at most %d", p.Key,
				len(p.Key)+len(p.Value), MaxPairBytes)
			return w.failed
		case w.pairs > 0 && p.Key <= w.last:
			w.failed = model.Errorf(model.CodeInternal, op, "key %.64q comes after key %.64q", p.Key, w.last)
			return w.failed
		}
		w.raw = appendPair(w.raw, p)
		w.last = p.Key
		w.pairs++
		count++
		if len(w.raw) >= chunkTarget {
			if err := w.writeChunk(count); err != nil {
				return err
			}
			count = 0
		}
	}
	if count > 0 {
		return w.writeChunk(count)
	}
	return nil
}

func (w *Writer) writeChunk(count int) error {
	const at = blockHeader + chunkHeader
	if need := at + s2.MaxEncodedLen(len(w.raw)); cap(w.packed) < need {
		w.packed = make([]byte, need)
	}
	packed := w.packed[:cap(w.packed)]
	//lint:ignore SA1019 S2 is part of the stored format.
	body := s2.Encode(packed[at:], w.raw)
	packed = packed[:at+len(body)]
	le.PutUint32(packed[blockHeader:], uint32(count))
	le.PutUint32(packed[blockHeader+4:], uint32(len(w.raw)))
	sealBlock(packed, chunkMagic)
	_, _ = w.hash.Write(w.raw) // never fails
	w.chunks++
	w.raw = w.raw[:0]
	if len(w.unwritten)+len(packed) < vfs.WritebackFrom {
		// Smaller writes would stay in the page cache until Finish, whose long sync would delay those of clients.
		w.unwritten = append(w.unwritten, packed...)
		return nil
	}
	return w.write(packed)
}

// Finish writes the trailer and gives the snapshot its name, all durable. A snapshot of the same index is replaced.
// After an error, call only Abort.
func (w *Writer) Finish() error {
	if w.failed != nil {
		return w.failed
	}
	trailer := le.AppendUint64(nil, w.pairs)
	trailer = le.AppendUint64(trailer, w.chunks)
	trailer = le.AppendUint64(trailer, w.hash.Sum64())
	if err := w.write(appendBlock(nil, trailerMagic, trailer)); err != nil {
		return err
	}
	syncErr := w.file.Sync()
	closeErr := w.file.Close()
	err := cmp.Or(syncErr, closeErr)
	// done means only that the file is closed. If a step has failed, Abort still removes the temporary file.
	w.done = true
	if err == nil {
		err = w.fs.Rename(w.tmp, fileName(w.index))
	}
	if err == nil {
		err = w.fs.SyncDir(files.SnapshotsDir)
	}
	w.failed = files.Unavailable(err, "write snapshot", "snapshot %d cannot be made durable", w.index)
	return w.failed
}

// Abort removes the temporary file of an unfinished snapshot. After a Finish that succeeded, and when called again, it
// does nothing.
func (w *Writer) Abort() error {
	if w.failed == nil && w.done {
		return nil
	}
	var err error
	if !w.done {
		w.done = true
		err = w.file.Close()
	}
	// Later calls must fail, and a second Abort must not take done for a successful Finish.
	if w.failed == nil {
		w.failed = model.Errorf(model.CodeUnavailable, "write snapshot", "snapshot %d was aborted", w.index)
	}
	return errors.Join(err, files.IgnoreMissing(w.fs.Remove(w.tmp)))
}

// Gone reports whether the file of the snapshot at index is missing, as after a deletion under the running node. Any
// other error of the disk does not count.
func Gone(fsys vfs.FS, index uint64) bool {
	_, err := fsys.Stat(fileName(index))
	return errors.Is(err, fs.ErrNotExist)
}

// List returns the indexes of the snapshots, the newest last. It does not verify them.
func List(fsys vfs.FS) ([]uint64, error) {
	names, err := files.ListIfExists(fsys, files.SnapshotsDir)
	if err != nil {
		return nil, files.Unavailable(err, "list snapshots", "%s/ cannot be listed", files.SnapshotsDir)
	}
	var indexes []uint64
	for _, name := range names { // sorted, and so by index
		if index, ok := parseName(strings.TrimSuffix(name, "/")); ok {
			indexes = append(indexes, index)
		}
	}
	return indexes, nil
}

// RemoveBelow removes the snapshots older than the one at index.
func RemoveBelow(fsys vfs.FS, index uint64) error {
	const op = "remove snapshots"
	indexes, err := List(fsys)
	older, _ := slices.BinarySearch(indexes, index)
	if err != nil || older == 0 {
		return err
	}
	for _, i := range indexes[:older] {
		if err := fsys.Remove(fileName(i)); err != nil {
			return files.Unavailable(err, op, "%s cannot be removed", fileName(i))
		}
	}
	return files.SyncDir(fsys, op, files.SnapshotsDir)
}
