package snapshot

import (
	"errors"
	"io"
	"path"
	"strings"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/kv"
	"tiercel/store/vfs"
)

// ReadPiece reads up to most bytes of a snapshot's file at offset, for another node, and also returns the file's size.
//
// not_found: there is no such snapshot (any more); invalid_argument: offset lies
// beyond its end.
func ReadPiece(fsys vfs.FS, index, offset uint64, most int) (data []byte, total uint64, err error) {
	const op = "read snapshot"
	name := fileName(index)
	f, size, err := openFile(fsys, op, name)
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = f.Close() }() // nothing was written
	if offset > uint64(size) {
		return nil, 0, model.Errorf(model.CodeInvalidArgument, op,
			"%s has %d bytes; there are none at %d", name, size, offset)
	}
	data = make([]byte, min(uint64(most), uint64(size)-offset))
	if _, err := f.ReadAt(data, int64(offset)); err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, files.Unavailable(err, op, "%s cannot be read at byte %d", name, offset)
	}
	return data, uint64(size), nil
}

const fetchedPrefix = "fetched-"

func fetchedName(index uint64) string {
	return path.Join(files.TmpDir, fetchedPrefix+path.Base(fileName(index)))
}

// removeFetchedBefore removes what failed downloads of older snapshots have left. After an error, the next download or
// the next start does.
func removeFetchedBefore(fsys vfs.FS, index uint64) {
	names, _ := fsys.List(files.TmpDir)
	for _, name := range names {
		// Indexes in names have a fixed width, so the order of the names is that of the indexes.
		if strings.HasPrefix(name, fetchedPrefix) && name < path.Base(fetchedName(index)) {
			_ = fsys.Remove(path.Join(files.TmpDir, name))
		}
	}
}

// WritePiece adds a piece of another node's snapshot to a temporary file. A piece at offset 0 starts a new file, and
// removes those of older snapshots. Nothing is durable before Adopt.
func WritePiece(fsys vfs.FS, index, offset uint64, data []byte) error {
	const op = "fetch snapshot"
	name := fetchedName(index)
	var f vfs.File
	var err error
	if offset == 0 {
		removeFetchedBefore(fsys, index)
		f, err = files.CreateTmp(fsys, name)
	} else {
		f, err = fsys.Open(name)
	}
	if err != nil {
		return files.Unavailable(err, op, "%s cannot be opened", name)
	}
	_, err = f.WriteAt(data, int64(offset))
	return files.Unavailable(errors.Join(err, f.Close()), op, "%s cannot be written at byte %d", name, offset)
}

// LoadPieces is Load for the file that WritePiece has written. It removes that file.
func LoadPieces(fsys vfs.FS, index uint64, fn func([]kv.Pair) error) (Meta, error) {
	defer func() { _ = fsys.Remove(fetchedName(index)) }() // otherwise the next start removes it
	return loadFile(fsys, fetchedName(index), index, fn)
}

// Adopt verifies a fetched snapshot and durably moves it into snapshots/. If it is damaged, Adopt returns corrupt and
// changes nothing.
func Adopt(fsys vfs.FS, index uint64) error {
	const op = "adopt snapshot"
	name := fetchedName(index)
	if _, err := loadFile(fsys, name, index, nil); err != nil {
		return err
	}
	// WritePiece does not sync. The content must be durable before the file gets a name that a restart trusts.
	f, err := fsys.Open(name)
	if err != nil {
		return files.Unavailable(err, op, "%s cannot be opened", name)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return files.Unavailable(err, op, "%s cannot be made durable", name)
	}
	if err := fsys.Rename(name, fileName(index)); err != nil {
		return files.Unavailable(err, op, "%s cannot be moved to %s/", name, files.SnapshotsDir)
	}
	return files.SyncDir(fsys, op, files.SnapshotsDir)
}

// NewPiecesReader is NewReader for the file that WritePiece has written.
func NewPiecesReader(fsys vfs.FS, index uint64, fn func([]kv.Pair) error) *Reader {
	return &Reader{fs: fsys, name: fetchedName(index), index: index, fn: fn}
}
